// Package workload has claims and pods, as values, for tests and programs that need many
// of them on a local cluster, and the fake machines of its nodes.
package workload

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// The driver's name, and the DeviceClasses of the chart.
const (
	Driver   = "gpu.apportion.dev"
	GPUClass = Driver
	MIGClass = "mig.apportion.dev"
)

// Is is a CEL expression: the device's attribute has the value.
func Is(attribute, value string) string {
	return fmt.Sprintf("device.attributes[%q].%s == %q", Driver, attribute, value)
}

// All is a CEL expression: all of the expressions are true.
func All(expressions ...string) string { return strings.Join(expressions, " && ") }

// Wanted are the devices of a class that a selector allows, with as much of their
// capacities as is given (name, amount, name, amount, ...).
func Wanted(class, selector string, capacity ...string) resourceapi.ExactDeviceRequest {
	request := resourceapi.ExactDeviceRequest{DeviceClassName: class}
	if selector != "" {
		request.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: selector}}}
	}
	if len(capacity) > 0 {
		request.Capacity = &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{}}
		for pair := range slices.Chunk(capacity, 2) {
			request.Capacity.Requests[resourceapi.QualifiedName(pair[0])] = resource.MustParse(pair[1])
		}
	}
	return request
}

// WholeOf asks for a whole GPU; the selector says which GPUs.
func WholeOf(selector string) resourceapi.ExactDeviceRequest { return Wanted(GPUClass, selector) }

// ShareOf asks for memory of a GPU.
func ShareOf(memory, selector string) resourceapi.ExactDeviceRequest {
	return Wanted(GPUClass, selector, "memory", memory)
}

// PartitionOf asks for a partition with the profile.
func PartitionOf(profile, selector string) resourceapi.ExactDeviceRequest {
	return Wanted(MIGClass, All(Is("profile", profile), selector))
}

// Request gives a request a name.
func Request(name string, exactly resourceapi.ExactDeviceRequest) resourceapi.DeviceRequest {
	return resourceapi.DeviceRequest{Name: name, Exactly: &exactly}
}

// Alternative is one of a prioritized list.
func Alternative(name string, r resourceapi.ExactDeviceRequest) resourceapi.DeviceSubRequest {
	return resourceapi.DeviceSubRequest{Name: name, DeviceClassName: r.DeviceClassName, Selectors: r.Selectors, Capacity: r.Capacity}
}

// Asks is a claim's specification of requests.
func Asks(requests ...resourceapi.DeviceRequest) resourceapi.ResourceClaimSpec {
	return resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: requests}}
}

// Template makes a template from which each pod gets a claim of its own.
func Template(name string, spec resourceapi.ResourceClaimSpec) *resourceapi.ResourceClaimTemplate {
	return &resourceapi.ResourceClaimTemplate{
		Name: name, Spec: resourceapi.ResourceClaimTemplateSpec{Spec: spec},
	}
}

// Kind is a kind of claim among random ones.
type Kind struct {
	Name string
	// Weight is how often it is chosen, compared with others.
	Weight int
	Spec   resourceapi.ResourceClaimSpec
}

// Kinds are claims of all kinds, on the GPUs with these UUIDs.
func Kinds(uuids []string) []Kind {
	var whole, parents []string
	for _, uuid := range uuids {
		whole = append(whole, Is("uuid", uuid))
		parents = append(parents, Is("parentUUID", uuid))
	}
	onAny, ofAny := "("+strings.Join(whole, " || ")+")", "("+strings.Join(parents, " || ")+")"
	kinds := []Kind{{"whole", 2, Asks(Request("gpu", WholeOf(onAny)))}}
	for _, memory := range []string{"1Gi", "7Gi", "10Gi", "19Gi", "40Gi"} {
		kinds = append(kinds, Kind{"share-" + strings.ToLower(memory), 2, Asks(Request("gpu", ShareOf(memory, onAny)))})
	}
	for i, profile := range []string{"1g.10gb", "1g.10gb+me", "1g.20gb", "2g.20gb", "3g.40gb", "4g.40gb", "7g.80gb"} {
		kinds = append(kinds, Kind{fmt.Sprintf("partition-%d", i), 2, Asks(Request("gpu", PartitionOf(profile, ofAny)))})
	}
	return append(kinds,
		Kind{"half-partition", 1, Asks(Request("gpu", Wanted(MIGClass, All(Is("profile", "2g.20gb"), ofAny), "memory", "9Gi")))},
		Kind{"two-partitions", 2, Asks(Request("small", PartitionOf("1g.10gb", ofAny)), Request("large", PartitionOf("3g.40gb", ofAny)))},
		Kind{"share-and-partition", 1, Asks(Request("share", ShareOf("5Gi", onAny)), Request("partition", PartitionOf("1g.10gb", ofAny)))},
		Kind{"two-shares", 1, Asks(Request("a", ShareOf("5Gi", onAny)), Request("b", ShareOf("6Gi", onAny)))},
		Kind{"first-available", 4, Asks(resourceapi.DeviceRequest{Name: "gpu", FirstAvailable: []resourceapi.DeviceSubRequest{
			Alternative("partition", PartitionOf("3g.40gb", ofAny)),
			Alternative("share", ShareOf("39Gi", onAny)),
			Alternative("whole", WholeOf(onAny)),
		}})})
}

// Container is the name of the container of a pod that has one, and Entry the pod's own
// name for its claim.
const (
	Container = "work"
	Entry     = "gpu"
)

// PodWith is a pod whose one container sleeps until it is deleted and ends at once
// when it is. It has no claim.
func PodWith(name string) *corev1.Pod {
	return &corev1.Pod{
		Name: name,
		Spec: corev1.PodSpec{
			TerminationGracePeriodSeconds: ptr.To[int64](1),
			RestartPolicy:                 corev1.RestartPolicyNever,
			Containers: []corev1.Container{{
				Name: Container, Image: cluster.BusyboxImage,
				Command: []string{"sh", "-c", "trap 'exit 0' TERM; sleep 1000000 & wait"},
			}},
		},
	}
}

// UsesClaim is a pod like [PodWith] with a claim that exists.
func UsesClaim(name, claim string) *corev1.Pod {
	return WithClaim(PodWith(name), corev1.PodResourceClaim{Name: Entry, ResourceClaimName: &claim})
}

// UsesTemplate is a pod like [PodWith] with a claim of its own.
func UsesTemplate(name, template string) *corev1.Pod {
	return WithClaim(PodWith(name), corev1.PodResourceClaim{Name: Entry, ResourceClaimTemplateName: &template})
}

// WithClaim gives all containers of a pod a claim.
func WithClaim(pod *corev1.Pod, claim corev1.PodResourceClaim) *corev1.Pod {
	pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, claim)
	for i := range pod.Spec.Containers {
		resources := &pod.Spec.Containers[i].Resources
		resources.Claims = append(resources.Claims, corev1.ResourceClaim{Name: claim.Name})
	}
	return pod
}

// Runs says whether all containers of the pod run, and it is not being deleted.
func Runs(pod *corev1.Pod) bool {
	ended := slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool { return c.State.Running == nil })
	return pod.Status.Phase == corev1.PodRunning && pod.DeletionTimestamp == nil && !ended
}

// FitsNowhere says whether the scheduler has found no place for the pod.
func FitsNowhere(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodScheduled && c.Status == corev1.ConditionFalse && c.Reason == corev1.PodReasonUnschedulable
	})
}

// Machine is a node's fake machine, and what is on it now.
func Machine(node *cluster.Node) (*fakegpu.Machine, fakegpu.Summary, error) {
	machine, err := fakegpu.Open(node.BackingPath(cluster.MachineDir))
	if err != nil {
		return nil, fakegpu.Summary{}, err
	}
	summary, err := machine.Summary()
	return machine, summary, err
}
