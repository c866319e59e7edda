package plantest

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/busynodes"
)

// features are those of kube-scheduler 1.37 with its default gates.
var features = structured.Features{
	AdminAccess: true, ConsumableCapacity: true, DeviceBindingAndStatus: true, DeviceTaints: true,
	FractionalCapacityRange: true, PartitionableDevices: true, PrioritizedList: true,
}

var expressions = cel.NewCache(100, cel.Features{EnableConsumableCapacity: true})

// extendedRequest is the name of the request that kube-scheduler makes for nvidia.com/gpu.
const extendedRequest = "container-0-request-0"

// Allowed says whether a new claim may get a device of the GPU with that number.
type Allowed func(gpu int, d devicemodel.Device) bool

// Bind runs a pending pod on a node if kube-scheduler's allocator finds its devices among those that
// the node publishes and that are allowed (nil for all). Nothing else is checked.
func (c *Cluster) Bind(podName, nodeName string, allowed Allowed) bool {
	return c.bind(c.Pod(podName), c.node(nodeName), allowed)
}

func (c *Cluster) bind(pending *corev1.Pod, n *node, allowed Allowed) bool {
	claims := c.claimsOf(pending)
	if !c.allocate(claims, n, allowed) {
		return false
	}
	pod := *pending
	pod.Spec.NodeName, pod.Status.Phase, pod.Status.StartTime = n.object.Name, corev1.PodRunning, &pod.CreationTimestamp
	pod.Status.Conditions = []corev1.PodCondition{
		{Type: corev1.PodScheduled, Status: corev1.ConditionTrue, LastTransitionTime: pod.CreationTimestamp},
		{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: pod.CreationTimestamp},
	}
	for _, claim := range claims {
		claim.Status.ReservedFor = append(slices.Clone(claim.Status.ReservedFor), resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: pod.Name, UID: pod.UID})
		if i := c.claimIndex(claim.Namespace, claim.Name); i >= 0 {
			c.claims[i] = claim
			continue
		}
		c.claims = append(c.claims, claim)
		pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{
			ResourceClaimName: claim.Name,
			RequestMappings:   []corev1.ContainerExtendedResourceRequest{{ContainerName: "main", ResourceName: devicemodel.ResourceGPU, RequestName: extendedRequest}},
		}
	}
	c.pods[c.podIndex(pod.Name)] = &pod
	return true
}

// claimsOf returns shallow copies of a pending pod's claims, with the one for nvidia.com/gpu last.
func (c *Cluster) claimsOf(pod *corev1.Pod) []*resourceapi.ResourceClaim {
	var claims []*resourceapi.ResourceClaim
	for i := range pod.Spec.ResourceClaims {
		name, _, err := resourceclaim.Name(pod, &pod.Spec.ResourceClaims[i])
		if err != nil || name == nil || c.claimIndex(pod.Namespace, *name) < 0 {
			c.t.Fatalf("pod %s lacks its claim %s: %v", pod.Name, pod.Spec.ResourceClaims[i].Name, err)
		}
		claims = append(claims, new(*c.claims[c.claimIndex(pod.Namespace, *name)]))
	}
	if count, wanted := pod.Spec.Containers[0].Resources.Requests[devicemodel.ResourceGPU]; wanted {
		claim := ownClaim(pod, "extended-resources", GPUs(int(count.Value())).spec())
		claim.Spec.Devices.Requests[0].Name = extendedRequest
		claim.Annotations = map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}
		claims = append(claims, claim)
	}
	return claims
}

// allocate gives an allocation to those of the claims that have none. The others must be on the node.
func (c *Cluster) allocate(claims []*resourceapi.ResourceClaim, n *node, allowed Allowed) bool {
	var open []*resourceapi.ResourceClaim
	for _, claim := range claims {
		if claim.Status.Allocation == nil {
			open = append(open, claim)
		} else if claim.Status.Allocation.Devices.Results[0].Pool != n.object.Name {
			return false
		}
	}
	if len(open) == 0 {
		return true
	}
	allocator, err := structured.NewAllocator(c.t.Context(), features, c.allocated(n), classLister(c.classes), n.tainted(c.slices(n), allowed), expressions)
	if err != nil {
		c.t.Fatal(err)
	}
	results, err := allocator.Allocate(c.t.Context(), n.object, open)
	if err != nil {
		c.t.Fatalf("kube-scheduler's allocator on node %s: %v", n.object.Name, err)
	}
	for i := range results {
		// Random IDs would make each run's objects differ.
		for j := range results[i].Devices.Results {
			if result := &results[i].Devices.Results[j]; result.ShareID != nil {
				result.ShareID = new(types.UID(fmt.Sprintf("%s-%d", open[i].UID, j)))
			}
		}
		open[i].Status.Allocation = &results[i]
	}
	return results != nil
}

// allocated gathers a node's allocations as kube-scheduler does (foreachAllocatedDevice).
func (c *Cluster) allocated(n *node) structured.AllocatedState {
	state := busynodes.NewAllocated()
	for _, result := range c.results(n) {
		id := structured.MakeDeviceID(result.Driver, result.Pool, result.Device)
		if result.ShareID == nil {
			state.AllocatedDevices.Insert(id)
			continue
		}
		state.AllocatedSharedDeviceIDs.Insert(structured.MakeSharedDeviceID(id, result.ShareID))
		state.AggregatedCapacity.Insert(structured.NewDeviceConsumedCapacity(id, result.ConsumedCapacity))
	}
	return state
}

// tainted puts a taint on the devices that are not allowed.
func (n *node) tainted(published []*resourceapi.ResourceSlice, allowed Allowed) []*resourceapi.ResourceSlice {
	if allowed == nil {
		return published
	}
	for _, slice := range published {
		for i := range slice.Spec.Devices {
			device := &slice.Spec.Devices[i]
			if d, _ := n.model.Device(device.Name); !allowed(*d.Minor, d) {
				device.Taints = append(slices.Clone(device.Taints), resourceapi.DeviceTaint{Key: "example.com/not-allowed", Effect: resourceapi.DeviceTaintEffectNoSchedule})
			}
		}
	}
	return published
}

type classLister []*resourceapi.DeviceClass

func (l classLister) List() ([]*resourceapi.DeviceClass, error) { return l, nil }

func (l classLister) Get(name string) (*resourceapi.DeviceClass, error) {
	i := slices.IndexFunc(l, func(class *resourceapi.DeviceClass) bool { return class.Name == name })
	if i < 0 {
		return nil, errors.New("there is no DeviceClass " + name)
	}
	return l[i], nil
}

// Devices returns the names of the devices that a pod's claims have.
func (c *Cluster) Devices(podName string) []string {
	var names []string
	uid := c.Pod(podName).UID
	for _, claim := range c.claims {
		if slices.ContainsFunc(claim.Status.ReservedFor, func(consumer resourceapi.ResourceClaimConsumerReference) bool { return consumer.UID == uid }) {
			for _, result := range claim.Status.Allocation.Devices.Results {
				names = append(names, result.Device)
			}
		}
	}
	return names
}
