package devicemodel

import (
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Scale says which fraction of a published device a share is. The zero value is that of a device
// about which nothing is known.
type Scale struct {
	// Replicas is how many claims that name no amounts share the device, 0 if one gets all of it.
	Replicas int
	// memory, shares and compute are the capacities that count, 0 for one that does not.
	memory, shares, compute float64
}

// ScaleOf reads the scale from the capacities of a driver's device.
func ScaleOf(device *resourceapi.Device, driver string) Scale {
	memory, hasMemory := Capacity(device, driver, CapacityMemory)
	shares, _ := Capacity(device, driver, CapacityShares)
	s := Scale{memory: memory.Value.AsApproximateFloat64(), shares: shares.Value.AsApproximateFloat64()}
	shareable := device.AllowMultipleAllocations != nil && *device.AllowMultipleAllocations
	if !shareable || hasMemory && defaultOf(memory) >= s.memory {
		return s
	}
	if s.Replicas = int(shares.Value.Value()); s.Replicas == 0 {
		return s
	}
	if defaultOf(memory) == 0 {
		s.memory = 0
	}
	if compute, _ := Capacity(device, driver, CapacityComputePercent); defaultOf(compute) > 0 {
		s.compute = compute.Value.AsApproximateFloat64()
	}
	return s
}

// HasMPSReplicas reports whether a claim that names no amounts is limited to a part of the memory.
func (s Scale) HasMPSReplicas() bool { return s.Replicas > 0 && s.memory > 0 }

// Part is the fraction of the device that a share is, in (0, 1], or 0 if that is not known. consumed
// returns the share's amount of a capacity, 0 for none.
//
// It is the share's largest part of any capacity that others need. So a replica is 1/N, whether it
// takes no memory or a part that was rounded down. Without replicas, the one of "shares" that every
// claim takes does not count, so that sharing.maxShares does not raise the price of a small share.
func (s Scale) Part(consumed func(capacity string) resource.Quantity) float64 {
	part := func(capacity string, all float64) float64 {
		if all <= 0 {
			return 0
		}
		amount := consumed(capacity)
		return max(0, min(1, amount.AsApproximateFloat64()/all))
	}
	if shares := consumed(CapacityShares); s.Replicas == 0 && shares.CmpInt64(1) <= 0 {
		return part(CapacityMemory, s.memory)
	}
	return max(part(CapacityMemory, s.memory), part(CapacityShares, s.shares), part(CapacityComputePercent, s.compute))
}

// Capacity returns a capacity of a driver's device, whose name may have the driver's domain.
func Capacity(device *resourceapi.Device, driver string, name resourceapi.QualifiedName) (resourceapi.DeviceCapacity, bool) {
	capacity, ok := device.Capacity[name]
	if !ok {
		capacity, ok = device.Capacity[resourceapi.QualifiedName(driver)+"/"+name]
	}
	return capacity, ok
}

// defaultOf is what a claim takes of a capacity that it does not name.
func defaultOf(capacity resourceapi.DeviceCapacity) float64 {
	if policy := capacity.RequestPolicy; policy != nil && policy.Default != nil {
		return policy.Default.AsApproximateFloat64()
	}
	return capacity.Value.AsApproximateFloat64()
}
