package standalone

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/dynamic-resource-allocation/structured"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Schedule does to the objects of a cluster what its controllers and kube-scheduler would: it makes
// the claims of pending pods, and binds each pod that fits. The planner chooses the node, and
// kube-scheduler's own allocator the devices. It changes the pods and claims in place.
func Schedule(ctx context.Context, cluster *simulate.Input) error {
	queue := slices.Clone(cluster.Pods)
	slices.SortStableFunc(queue, func(a, b *corev1.Pod) int {
		return cmp.Compare(ptr.Deref(b.Spec.Priority, 0), ptr.Deref(a.Spec.Priority, 0))
	})
	s := scheduler{cluster, cel.NewCache(100, cel.Features{EnableConsumableCapacity: true}), allocator.NewCache()}
	for _, claim := range cluster.Claims {
		claim.UID, claim.CreationTimestamp = uuid.NewUUID(), metav1.Now()
	}
	for _, pod := range queue {
		pod.UID, pod.CreationTimestamp = uuid.NewUUID(), metav1.Now()
		pod.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{
			{Type: corev1.PodScheduled, Status: corev1.ConditionFalse, Reason: corev1.PodReasonUnschedulable, LastTransitionTime: metav1.Now()},
		}}
		s.claimsFromTemplates(pod)
	}
	// A pod may fit only beside a later one, so those that wait get another turn.
	for before := -1; len(queue) != before; {
		before = len(queue)
		for _, pod := range queue {
			if err := s.try(ctx, pod); err != nil {
				return fmt.Errorf("schedule pod %s: %w", klog.KObj(pod), err)
			}
		}
		queue = slices.DeleteFunc(queue, func(pod *corev1.Pod) bool { return pod.Spec.NodeName != "" })
	}
	return nil
}

// ClaimsOf returns the claims of a pod that exist.
func ClaimsOf(cluster *simulate.Input, pod *corev1.Pod) (claims []*resourceapi.ResourceClaim) {
	var names []string
	for i := range pod.Spec.ResourceClaims {
		if name, _, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i]); err == nil && name != nil {
			names = append(names, *name)
		}
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		names = append(names, extended.ResourceClaimName)
	}
	for _, claim := range cluster.Claims {
		if claim.Namespace == pod.Namespace && slices.Contains(names, claim.Name) {
			claims = append(claims, claim)
		}
	}
	return claims
}

type scheduler struct {
	*simulate.Input
	expressions *cel.Cache
	plans       *allocator.Cache
}

// newClaim makes a claim that a pod owns.
func (s scheduler) newClaim(pod *corev1.Pod, suffix string, meta metav1.ObjectMeta, spec resourceapi.ResourceClaimSpec) string {
	meta.Namespace, meta.Name, meta.UID, meta.CreationTimestamp = pod.Namespace, pod.Name+"-"+suffix, uuid.NewUUID(), metav1.Now()
	for slices.ContainsFunc(s.Claims, func(c *resourceapi.ResourceClaim) bool { return klog.KObj(c) == klog.KObj(&meta) }) {
		meta.Name += "x"
	}
	meta.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(pod, corev1.SchemeGroupVersion.WithKind("Pod"))}
	s.Claims = append(s.Claims, &resourceapi.ResourceClaim{ObjectMeta: meta, Spec: spec})
	return meta.Name
}

// claimsFromTemplates leaves out a claim whose template is missing, for which the pod then waits.
func (s scheduler) claimsFromTemplates(pod *corev1.Pod) {
	for _, entry := range pod.Spec.ResourceClaims {
		for _, template := range s.ClaimTemplates {
			if template.Namespace != pod.Namespace || template.Name != ptr.Deref(entry.ResourceClaimTemplateName, "") {
				continue
			}
			meta := *template.Spec.ObjectMeta.DeepCopy()
			metav1.SetMetaDataAnnotation(&meta, resourceapi.PodResourceClaimAnnotation, entry.Name)
			name := s.newClaim(pod, entry.Name, meta, template.Spec.Spec)
			pod.Status.ResourceClaimStatuses = append(pod.Status.ResourceClaimStatuses, corev1.PodResourceClaimStatus{Name: entry.Name, ResourceClaimName: &name})
		}
	}
}

// try binds a pod if it fits now.
func (s scheduler) try(ctx context.Context, pod *corev1.Pod) error {
	alone := *s.Input
	alone.Pods = slices.DeleteFunc(slices.Clone(s.Pods), func(other *corev1.Pod) bool { return other != pod && other.Spec.NodeName == "" })
	plan, err := simulate.Make(ctx, &alone, simulate.Options{Cache: s.plans})
	if err != nil || len(plan.Nodes) == 0 {
		return err
	}
	node := s.Nodes[slices.IndexFunc(s.Nodes, func(n *corev1.Node) bool { return n.Name == plan.Nodes[0].Name })]
	s.claimForExtendedResources(pod, plan.Nodes[0].Pods[0])
	claims := ClaimsOf(s.Input, pod)
	if err := s.allocate(ctx, node, slices.DeleteFunc(slices.Clone(claims), func(c *resourceapi.ResourceClaim) bool { return c.Status.Allocation != nil })); err != nil {
		return err
	}
	for _, claim := range claims {
		claim.Status.ReservedFor = append(claim.Status.ReservedFor, resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: pod.Name, UID: pod.UID})
	}
	pod.Spec.NodeName, pod.Status.Phase, pod.Status.StartTime = node.Name, corev1.PodRunning, new(metav1.Now())
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodScheduled, Status: corev1.ConditionTrue}, {Type: corev1.PodReady, Status: corev1.ConditionTrue}}
	return nil
}

// claimForExtendedResources makes the claim of a pod that asks for nvidia.com/gpu or the like. The
// counts are the plan's, which knows what init containers can borrow.
func (s scheduler) claimForExtendedResources(pod *corev1.Pod, planned simulate.Pod) {
	counts := map[string]int64{}
	for _, claim := range planned.Claims {
		for _, device := range claim.Devices {
			counts[device.Request]++
		}
	}
	classes := extendedresourcecache.NewExtendedResourceCache(klog.Logger{})
	for _, class := range s.Classes {
		classes.OnAdd(class, true)
	}
	var spec resourceapi.ResourceClaimSpec
	var status corev1.PodExtendedResourceClaimStatus
	for i, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for j, resource := range slices.Sorted(maps.Keys(container.Resources.Requests)) {
			name, class := fmt.Sprintf("container-%d-request-%d", i, j), classes.GetDeviceClass(resource)
			if class == nil || counts[name] == 0 {
				continue
			}
			spec.Devices.Requests = append(spec.Devices.Requests, resourceapi.DeviceRequest{Name: name, Exactly: &resourceapi.ExactDeviceRequest{
				DeviceClassName: class.Name, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: counts[name],
			}})
			status.RequestMappings = append(status.RequestMappings, corev1.ContainerExtendedResourceRequest{ContainerName: container.Name, ResourceName: string(resource), RequestName: name})
		}
	}
	if len(spec.Devices.Requests) > 0 {
		status.ResourceClaimName = s.newClaim(pod, "extended-resources", metav1.ObjectMeta{Annotations: map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}}, spec)
		pod.Status.ExtendedResourceClaimStatus = &status
	}
}

func (s scheduler) allocate(ctx context.Context, node *corev1.Node, claims []*resourceapi.ResourceClaim) error {
	if len(claims) == 0 {
		return nil
	}
	// Those of kube-scheduler 1.37 with its default gates.
	features := structured.Features{
		AdminAccess: true, ConsumableCapacity: true, DeviceBindingAndStatus: true, DeviceTaints: true,
		FractionalCapacityRange: true, PartitionableDevices: true, PrioritizedList: true,
	}
	kube, err := structured.NewAllocator(ctx, features, s.allocated(), classLister(s.Classes), s.Slices, s.expressions)
	if err != nil {
		return err
	}
	results, err := kube.Allocate(ctx, node, claims)
	if err != nil {
		return err
	}
	if results == nil {
		return fmt.Errorf("the planner chose %s, where kube-scheduler's allocator finds no devices; please report this", node.Name)
	}
	for i, claim := range claims {
		results[i].AllocationTimestamp = new(metav1.Now())
		claim.Status.Allocation = &results[i]
	}
	return nil
}

// allocated gathers what claims hold, as kube-scheduler does.
func (s scheduler) allocated() structured.AllocatedState {
	state := busynodes.NewAllocated()
	for _, claim := range s.Claims {
		for _, result := range ptr.Deref(claim.Status.Allocation, resourceapi.AllocationResult{}).Devices.Results {
			id := structured.MakeDeviceID(result.Driver, result.Pool, result.Device)
			switch {
			case ptr.Deref(result.AdminAccess, false):
			case result.ShareID == nil:
				state.AllocatedDevices.Insert(id)
			default:
				state.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, result.ShareID))
				state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, result.ConsumedCapacity))
			}
		}
	}
	return state
}

type classLister []*resourceapi.DeviceClass

func (l classLister) List() ([]*resourceapi.DeviceClass, error) { return l, nil }

func (l classLister) Get(name string) (*resourceapi.DeviceClass, error) {
	i := slices.IndexFunc(l, func(class *resourceapi.DeviceClass) bool { return class.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no DeviceClass %s", name)
	}
	return l[i], nil
}
