package pack

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
)

// unusedOf says what nobody has.
func unusedOf(s *deviceset.Set, h deviceset.Holdings) model.Unused {
	var result model.Unused
	for _, u := range s.Units {
		kind := deviceset.KindOf(u.Driver, u.Whole())
		if len(h[u]) > 0 {
			result.Parts = append(result.Parts, unusedParts(u, h[u])...)
			continue
		}
		i := slices.IndexFunc(result.Devices, func(d model.UnusedDevices) bool { return d.Kind == kind })
		if i < 0 {
			i = len(result.Devices)
			result.Devices = append(result.Devices, model.UnusedDevices{Kind: kind})
		}
		result.Devices[i].Count++
	}
	return result
}

// unusedParts returns what is left of a partly used unit: what further shares may take from each shared
// device, and the largest device that still fits beside the taken ones.
func unusedParts(u *deviceset.Unit, h map[schedulerapi.DeviceID]map[resourceapi.QualifiedName]resource.Quantity) []model.UnusedPart {
	var parts []model.UnusedPart
	var held []*resourceapi.Device
	name := u.Whole().Name
	for i, device := range u.Devices {
		consumed, is := h[u.IDs[i]]
		if !is {
			continue
		}
		held = append(held, device)
		if capacity := leftOf(device, consumed); capacity != nil {
			parts = append(parts, model.UnusedPart{Kind: deviceset.KindOf(u.Driver, device), Device: device.Name, Capacity: capacity})
		}
	}
	var largest *resourceapi.Device
	for _, device := range deviceset.WithRoom(u.Counters, u.Devices, held) {
		if largest == nil || u.Size(device) > u.Size(largest) {
			largest = device
		}
	}
	if largest != nil {
		parts = append(parts, model.UnusedPart{Kind: deviceset.KindOf(u.Driver, u.Whole()), Device: name, Largest: deviceset.KindOf(u.Driver, largest)})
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
