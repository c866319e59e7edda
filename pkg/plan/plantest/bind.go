package plantest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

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
func extendedRequest(pod *corev1.Pod) string {
	names := slices.Sorted(maps.Keys(pod.Spec.Containers[0].Resources.Requests))
	return fmt.Sprint("container-0-request-", slices.Index(names, devicemodel.ResourceGPU))
}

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
			RequestMappings:   []corev1.ContainerExtendedResourceRequest{{ContainerName: "main", ResourceName: devicemodel.ResourceGPU, RequestName: extendedRequest(pending)}},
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
		claim.Spec.Devices.Requests[0].Name = extendedRequest(pod)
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
	results := slices.Clone(c.ask(open, n, n.closed(allowed)))
	for i := range results {
		results[i].Devices.Results = slices.Clone(results[i].Devices.Results)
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

// ask returns the answer of kube-scheduler's allocator, which must not be changed.
func (c *Cluster) ask(claims []*resourceapi.ResourceClaim, n *node, closed []string) []resourceapi.AllocationResult {
	question := c.question(claims, n, closed)
	if results, known := n.answers[question]; known {
		return results
	}
	allocator, err := structured.NewAllocator(c.t.Context(), features, c.allocated(n), classLister(c.classes), tainted(c.slices(n), closed), expressions)
	if err != nil {
		c.t.Fatal(err)
	}
	results, err := allocator.Allocate(c.t.Context(), n.object, claims)
	if err != nil {
		c.t.Fatalf("kube-scheduler's allocator on node %s: %v", n.object.Name, err)
	}
	n.answers[question] = results
	return results
}

// question is all that the allocator's answer on a node depends on.
func (c *Cluster) question(claims []*resourceapi.ResourceClaim, n *node, closed []string) string {
	encode := func(value interface{ Marshal() ([]byte, error) }) string {
		data, err := value.Marshal()
		if err != nil {
			c.t.Fatal(err)
		}
		return string(data)
	}
	var parts []string
	for _, result := range c.results(n) {
		parts = append(parts, encode(&resourceapi.DeviceRequestAllocationResult{Device: result.Device, ConsumedCapacity: result.ConsumedCapacity}))
	}
	slices.Sort(parts)
	for _, claim := range claims {
		parts = append(parts, "claim", encode(&claim.Spec))
	}
	return strings.Join(append(parts, closed...), "|")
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

// closed returns the names of the devices that are not allowed.
func (n *node) closed(allowed Allowed) (names []string) {
	for i := 0; allowed != nil && i < len(n.model.Devices); i++ {
		if d := &n.model.Devices[i]; !allowed(*d.Minor, *d) {
			names = append(names, d.API.Name)
		}
	}
	return names
}

// tainted puts a taint on some devices.
func tainted(published []*resourceapi.ResourceSlice, names []string) []*resourceapi.ResourceSlice {
	for _, slice := range published {
		for i := range slice.Spec.Devices {
			if device := &slice.Spec.Devices[i]; slices.Contains(names, device.Name) {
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

// Results returns what a pod's claims have.
func (c *Cluster) Results(podName string) []resourceapi.DeviceRequestAllocationResult {
	var results []resourceapi.DeviceRequestAllocationResult
	uid := c.Pod(podName).UID
	for _, claim := range c.claims {
		if slices.ContainsFunc(claim.Status.ReservedFor, func(consumer resourceapi.ResourceClaimConsumerReference) bool { return consumer.UID == uid }) {
			results = append(results, claim.Status.Allocation.Devices.Results...)
		}
	}
	return results
}

// Devices returns the names of the devices that a pod's claims have.
func (c *Cluster) Devices(podName string) []string {
	var names []string
	for _, result := range c.Results(podName) {
		names = append(names, result.Device)
	}
	return names
}
