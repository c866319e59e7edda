package deviceset

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// Amounts are amounts of a device's capacities.
type Amounts = map[resourceapi.QualifiedName]resource.Quantity

// Use is the way in which a GPU is held. The ways exclude each other.
type Use int

// The ways to hold a GPU.
const (
	Unused Use = iota
	Whole
	Shared
	Partitioned
)

// UseOf says how one allocation holds its GPU. consumed is nil for an exclusive device.
func UseOf(driver string, device *resourceapi.Device, consumed Amounts) Use {
	switch {
	case typeOf(device) == devicemodel.TypeMIG:
		return Partitioned
	case Share(driver, device, consumed) < 1:
		return Shared
	}
	return Whole
}

// Use says how some allocations hold a unit.
func (u *Unit) Use(all []Held) Use {
	for _, held := range all {
		if i := slices.Index(u.IDs, held.ID); i >= 0 {
			return UseOf(u.Driver, u.Devices[i], held.Consumed)
		}
	}
	return Unused
}

func typeOf(device *resourceapi.Device) string {
	return ptr.Deref(device.Attributes[devicemodel.AttributeType].StringValue, "")
}

// Share is the fraction of a device that some amounts are, 1 for nil. For a GPU or a partition it is the
// part that its owner is charged for, [devicemodel.Scale.Part]. For any other device it is measured on
// the scarcest capacity.
func Share(driver string, device *resourceapi.Device, consumed Amounts) (part float64) {
	if consumed == nil {
		return 1
	}
	if t := typeOf(device); t == devicemodel.TypeGPU || t == devicemodel.TypeMIG {
		part = devicemodel.ScaleOf(device, driver).Part(func(name string) resource.Quantity { return consumed[resourceapi.QualifiedName(name)] })
	}
	if part > 0 {
		return part
	}
	for name, amount := range consumed {
		part = max(part, Ratio(amount, device.Capacity[name].Value))
	}
	return min(1, part)
}

// Divider is the capacity by which bounds measure the shares of a device: its memory, or for replicas,
// which may take none, their number. Fractions of one capacity add up to at most 1, which those of
// [Share] need not.
func Divider(driver string, device *resourceapi.Device) (resourceapi.QualifiedName, resourceapi.DeviceCapacity) {
	if ReplicasOf(device) > 0 {
		return devicemodel.CapacityShares, device.Capacity[devicemodel.CapacityShares]
	}
	return MemoryOf(driver, device)
}

// TakesShare says whether a device of which some amounts are held has room for one more share. A capacity
// that is used up stands in the way only if a share cannot do without it.
func TakesShare(device *resourceapi.Device, consumed Amounts) bool {
	for name, capacity := range device.Capacity {
		optional := capacity.RequestPolicy != nil && capacity.RequestPolicy.Default != nil && capacity.RequestPolicy.Default.IsZero()
		if !optional && !capacity.Value.IsZero() && capacity.Value.Cmp(consumed[name]) <= 0 {
			return false
		}
	}
	return consumed != nil
}

// GPUOf names the GPU of one of the driver's devices, which is also the name of its counter set.
// [devicemodel.Parse] would take a second for a large cluster.
func GPUOf(device string) string {
	name, _, _ := strings.Cut(device, "-mig-")
	return strings.TrimSuffix(name, devicemodel.VFIOSuffix)
}

// Blocks says whether a taint keeps new claims from a device.
func Blocks(taint resourceapi.DeviceTaint) bool {
	return taint.Effect == resourceapi.DeviceTaintEffectNoSchedule || taint.Effect == resourceapi.DeviceTaintEffectNoExecute
}

// Tainted says whether a device has a taint that keeps new claims from it.
func Tainted(device *resourceapi.Device) bool { return slices.ContainsFunc(device.Taints, Blocks) }

// leavingTaints are what Karpenter and Cluster Autoscaler put on a node that they are about to remove.
var leavingTaints = []string{"karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler"}

// Closed says in a word or two why none of a node's GPUs counts as free, and is empty if they may.
func Closed(node *corev1.Node) string {
	switch {
	case slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue
	}):
		return "not ready"
	case node.Spec.Unschedulable:
		return "cordoned"
	case node.DeletionTimestamp != nil, slices.ContainsFunc(node.Spec.Taints, func(t corev1.Taint) bool { return slices.Contains(leavingTaints, t.Key) }):
		return "being removed"
	}
	return ""
}

// CopyClosed copies the fields that [Closed] reads to a pruned Node. Heartbeats change none of them.
func CopyClosed(to, from *corev1.Node) {
	to.DeletionTimestamp = from.DeletionTimestamp
	to.Spec.Unschedulable = from.Spec.Unschedulable
	to.Spec.Taints = from.Spec.Taints
	for _, c := range from.Status.Conditions {
		if c.Type == corev1.NodeReady {
			to.Status.Conditions = []corev1.NodeCondition{{Type: c.Type, Status: c.Status}}
		}
	}
}

// Ratio is a part as a fraction of the whole, 0 if the whole is zero.
func Ratio(part, whole resource.Quantity) float64 {
	if whole.IsZero() {
		return 0
	}
	return part.AsApproximateFloat64() / whole.AsApproximateFloat64()
}
