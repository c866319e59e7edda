package plantest

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// NoOwner is the [Pod.Owner] of a pod that no controller replaces.
const NoOwner = "none"

// Pod describes a pod with one container.
type Pod struct {
	// Namespace is "default" if empty. Name is unique in the cluster.
	Namespace, Name string
	// Node is where it runs. Without one it is pending, and kube-scheduler has found it unschedulable.
	Node string
	// Wants is its claim, from a template with the pod's name. With SharedClaim it is a ResourceClaim of
	// that name instead, which the first pod to name it creates.
	Wants       Requests
	SharedClaim string
	// ExtendedGPUs is how many nvidia.com/gpu it asks for.
	ExtendedGPUs int
	// OnGPUs are the numbers of the GPUs from which its devices come; nil for any. AtSlice is the first
	// memory slice of its partition; nil for any.
	OnGPUs  []int
	AtSlice *int
	// CPU and Memory are its requests; none if empty.
	CPU, Memory string
	Priority    int32
	// Owner is the kind of its controller, which has the pod's name: "ReplicaSet" if empty.
	Owner               string
	Labels, Annotations map[string]string
	// Age is how long before [Now] it was created and started; an hour if 0.
	Age         time.Duration
	Terminating bool
	// Edit changes the object before it is added; it may be nil.
	Edit func(*corev1.Pod)
}

// AddPod adds a pod and its claims. On a node it gets the devices that kube-scheduler's allocator
// gives it, and nothing else is checked.
func (c *Cluster) AddPod(spec Pod) *corev1.Pod {
	c.t.Helper()
	pod := podObject(spec)
	if spec.SharedClaim != "" {
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimName: &spec.SharedClaim}}
		if c.claimIndex(pod.Namespace, spec.SharedClaim) < 0 {
			c.claims = append(c.claims, claimObject(pod.Namespace, spec.SharedClaim, spec.Wants.spec()))
		}
	} else if spec.Wants != nil {
		pod.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "gpu", ResourceClaimTemplateName: &spec.Name}}
		c.templates = append(c.templates, &resourceapi.ResourceClaimTemplate{
			TypeMeta: typeMeta(resourceapi.SchemeGroupVersion.String(), "ResourceClaimTemplate"), ObjectMeta: objectMeta("template", pod.Namespace, spec.Name),
			Spec: resourceapi.ResourceClaimTemplateSpec{Spec: spec.Wants.spec()},
		})
	}
	if len(pod.Spec.ResourceClaims) > 0 {
		pod.Spec.Containers[0].Resources.Claims = []corev1.ResourceClaim{{Name: "gpu"}}
	}
	if spec.Edit != nil {
		spec.Edit(pod)
	}
	c.create(pod)
	if spec.Node != "" && !c.bind(pod, c.node(spec.Node), spec.allows) {
		c.t.Fatalf("kube-scheduler's allocator finds no devices for pod %s on node %s", spec.Name, spec.Node)
	}
	return c.Pod(spec.Name)
}

func (spec Pod) allows(gpu int, d devicemodel.Device) bool {
	return (spec.OnGPUs == nil || slices.Contains(spec.OnGPUs, gpu)) && (spec.AtSlice == nil || d.Partition != nil && d.Partition.Start == *spec.AtSlice)
}

func podObject(spec Pod) *corev1.Pod {
	resources := corev1.ResourceRequirements{Requests: corev1.ResourceList{}}
	for name, amount := range map[corev1.ResourceName]string{corev1.ResourceCPU: spec.CPU, corev1.ResourceMemory: spec.Memory} {
		if amount != "" {
			resources.Requests[name] = resource.MustParse(amount)
		}
	}
	if spec.ExtendedGPUs > 0 {
		count := *resource.NewQuantity(int64(spec.ExtendedGPUs), resource.DecimalSI)
		resources.Requests[devicemodel.ResourceGPU], resources.Limits = count, corev1.ResourceList{devicemodel.ResourceGPU: count}
	}
	pod := &corev1.Pod{
		TypeMeta: typeMeta("v1", "Pod"), ObjectMeta: objectMeta("pod", cmp.Or(spec.Namespace, metav1.NamespaceDefault), spec.Name),
		Spec: corev1.PodSpec{
			SchedulerName: corev1.DefaultSchedulerName, Priority: &spec.Priority,
			Containers: []corev1.Container{{Name: "main", Image: "example.com/work", Resources: resources}},
		},
	}
	pod.Labels, pod.Annotations, pod.CreationTimestamp = spec.Labels, spec.Annotations, metav1.NewTime(Now.Add(-cmp.Or(spec.Age, time.Hour)))
	if kind := cmp.Or(spec.Owner, "ReplicaSet"); kind != NoOwner {
		version := cmp.Or(map[string]string{"Job": "batch/v1", "Node": "v1"}[kind], "apps/v1")
		pod.OwnerReferences = []metav1.OwnerReference{{APIVersion: version, Kind: kind, Name: spec.Name, UID: types.UID("owner-" + spec.Name), Controller: new(true)}}
	}
	if spec.Terminating {
		pod.DeletionTimestamp, pod.DeletionGracePeriodSeconds = new(metav1.NewTime(Now.Add(30*time.Second))), new(int64(30))
		// A fake client refuses a deleted object without one.
		pod.Finalizers = []string{"example.com/terminating"}
	}
	return pod
}

// create adds a pod as pending, with the claims that the ResourceClaim controller makes for it.
func (c *Cluster) create(pod *corev1.Pod) {
	if slices.ContainsFunc(c.pods, func(other *corev1.Pod) bool { return other.Name == pod.Name }) {
		c.t.Fatalf("there are two pods named %s", pod.Name)
	}
	pod.Status.Phase = corev1.PodPending
	pod.Status.Conditions = []corev1.PodCondition{{
		Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, LastTransitionTime: pod.CreationTimestamp,
	}}
	for _, entry := range pod.Spec.ResourceClaims {
		i := slices.IndexFunc(c.templates, func(t *resourceapi.ResourceClaimTemplate) bool {
			return entry.ResourceClaimTemplateName != nil && t.Namespace == pod.Namespace && t.Name == *entry.ResourceClaimTemplateName
		})
		if i < 0 {
			continue
		}
		claim := ownClaim(pod, entry.Name, c.templates[i].Spec.Spec)
		claim.Annotations = map[string]string{resourceapi.PodResourceClaimAnnotation: entry.Name}
		c.claims = append(c.claims, claim)
		pod.Status.ResourceClaimStatuses = append(pod.Status.ResourceClaimStatuses, corev1.PodResourceClaimStatus{Name: entry.Name, ResourceClaimName: &claim.Name})
	}
	c.pods = append(c.pods, pod)
}

func claimObject(namespace, name string, spec resourceapi.ResourceClaimSpec) *resourceapi.ResourceClaim {
	return &resourceapi.ResourceClaim{
		TypeMeta: typeMeta(resourceapi.SchemeGroupVersion.String(), "ResourceClaim"), ObjectMeta: objectMeta("claim", namespace, name), Spec: spec,
	}
}

func ownClaim(pod *corev1.Pod, suffix string, spec resourceapi.ResourceClaimSpec) *resourceapi.ResourceClaim {
	claim := claimObject(pod.Namespace, pod.Name+"-"+suffix, spec)
	claim.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: pod.Name, UID: pod.UID, Controller: new(true)}}
	return claim
}

func (c *Cluster) claimIndex(namespace, name string) int {
	return slices.IndexFunc(c.claims, func(claim *resourceapi.ResourceClaim) bool { return claim.Namespace == namespace && claim.Name == name })
}

func (c *Cluster) podIndex(name string) int {
	i := slices.IndexFunc(c.pods, func(pod *corev1.Pod) bool { return pod.Name == name })
	if i < 0 {
		c.t.Fatalf("there is no pod %q", name)
	}
	return i
}

// Pod returns a pod as it is now.
func (c *Cluster) Pod(name string) *corev1.Pod { return c.pods[c.podIndex(name)] }

// Remove ends pods. Their own claims are deleted, and others are deallocated with their last consumer.
func (c *Cluster) Remove(podNames ...string) {
	for _, name := range podNames {
		i := c.podIndex(name)
		pod := c.pods[i]
		c.pods = slices.Delete(c.pods, i, i+1)
		c.claims = slices.DeleteFunc(c.claims, func(claim *resourceapi.ResourceClaim) bool { return metav1.IsControlledBy(claim, pod) })
		isPod := func(consumer resourceapi.ResourceClaimConsumerReference) bool { return consumer.UID == pod.UID }
		for i, claim := range c.claims {
			if !slices.ContainsFunc(claim.Status.ReservedFor, isPod) {
				continue
			}
			changed := *claim
			changed.Status.ReservedFor = slices.DeleteFunc(slices.Clone(claim.Status.ReservedFor), isPod)
			if len(changed.Status.ReservedFor) == 0 {
				changed.Status = resourceapi.ResourceClaimStatus{}
			}
			c.claims[i] = &changed
		}
	}
}

// Replace ends a pod, and adds the pending one that its controller makes, under another name or the same.
func (c *Cluster) Replace(podName, newName string) *corev1.Pod {
	old := c.Pod(podName)
	c.Remove(podName)
	pod := &corev1.Pod{TypeMeta: old.TypeMeta, ObjectMeta: old.ObjectMeta, Spec: old.Spec}
	pod.Name, pod.UID, pod.CreationTimestamp, pod.Spec.NodeName = newName, old.UID+"-next", metav1.NewTime(Now), ""
	pod.DeletionTimestamp, pod.DeletionGracePeriodSeconds, pod.Finalizers = nil, nil, nil
	c.create(pod)
	return pod
}
