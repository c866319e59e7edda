package simulate

import (
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
)

// unusedOf says what nobody has.
func unusedOf(s *deviceset.Set, h deviceset.Holdings) Unused {
	var result Unused
	for _, u := range s.Units {
		kind := deviceset.KindOf(u.Driver, u.Whole())
		if len(h[u]) > 0 {
			result.Parts = append(result.Parts, unusedParts(u, h[u])...)
			continue
		}
		i := slices.IndexFunc(result.Devices, func(d UnusedDevices) bool { return d.Kind == kind })
		if i < 0 {
			i = len(result.Devices)
			result.Devices = append(result.Devices, UnusedDevices{Kind: kind})
		}
		result.Devices[i].Count++
	}
	return result
}

// unusedParts returns what is left of a partly used unit: what further shares may take from each shared
// device, and the largest device that still fits beside the taken ones.
func unusedParts(u *deviceset.Unit, h map[schedulerapi.DeviceID]map[resourceapi.QualifiedName]resource.Quantity) []UnusedPart {
	var parts []UnusedPart
	var held []*resourceapi.Device
	name := u.Whole().Name
	for i, device := range u.Devices {
		consumed, is := h[u.IDs[i]]
		if !is {
			continue
		}
		held = append(held, device)
		if capacity := leftOf(device, consumed); capacity != nil {
			parts = append(parts, UnusedPart{Kind: deviceset.KindOf(u.Driver, device), Device: device.Name, Capacity: capacity})
		}
	}
	var largest *resourceapi.Device
	for _, device := range WithRoom(u.Counters, u.Devices, held) {
		if largest == nil || u.Size(device) > u.Size(largest) {
			largest = device
		}
	}
	if largest != nil {
		parts = append(parts, UnusedPart{Kind: deviceset.KindOf(u.Driver, u.Whole()), Device: name, Largest: deviceset.KindOf(u.Driver, largest)})
	}
	return parts
}

// leftOf is what further shares may take from a device; nil if nothing, which includes the case
// that one of its capacities is used up.
func leftOf(device *resourceapi.Device, consumed map[resourceapi.QualifiedName]resource.Quantity) map[resourceapi.QualifiedName]resource.Quantity {
	if consumed == nil {
		return nil
	}
	result := map[resourceapi.QualifiedName]resource.Quantity{}
	for name, capacity := range device.Capacity {
		if capacity.Value.IsZero() {
			continue
		}
		left := capacity.Value.DeepCopy()
		left.Sub(consumed[name])
		if left.Sign() <= 0 {
			return nil
		}
		if used := consumed[name]; !used.IsZero() {
			result[name] = left
		}
	}
	return result
}

// WithRoom returns the other devices of a counter set that still fit beside the held ones.
func WithRoom(counters map[string]resourceapi.Counter, devices, held []*resourceapi.Device) []*resourceapi.Device {
	left := map[string]resourceapi.Counter{}
	maps.Copy(left, counters)
	for _, device := range held {
		subtract(left, device)
	}
	return slices.DeleteFunc(slices.Clone(devices), func(d *resourceapi.Device) bool { return slices.Contains(held, d) || !fits(left, d) })
}

func subtract(left map[string]resourceapi.Counter, device *resourceapi.Device) {
	for _, consumption := range device.ConsumesCounters[:min(1, len(device.ConsumesCounters))] {
		for name, counter := range consumption.Counters {
			value := left[name].Value.DeepCopy()
			value.Sub(counter.Value)
			left[name] = resourceapi.Counter{Value: value}
		}
	}
}

// fits says whether a device fits in the counters that are left. A device without counters is
// either taken or not.
func fits(left map[string]resourceapi.Counter, device *resourceapi.Device) bool {
	for _, consumption := range device.ConsumesCounters[:min(1, len(device.ConsumesCounters))] {
		for name, counter := range consumption.Counters {
			value := left[name].Value
			if value.Cmp(counter.Value) < 0 {
				return false
			}
		}
	}
	return true
}
