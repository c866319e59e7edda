package pack

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// unusedOf says what nobody has.
func unusedOf(s *deviceset.Set, h deviceset.Holdings) model.Unused {
	var result model.Unused
	for _, u := range s.Units {
		if u.Driver == computedomain.Driver {
			continue // Channels do not run out.
		}
		kind := deviceset.KindOf(u.Driver, u.Whole())
		if len(h[u]) > 0 {
			result.Parts = append(result.Parts, unusedParts(u, h)...)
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
func unusedParts(u *deviceset.Unit, h deviceset.Holdings) (parts []model.UnusedPart) {
	for i, device := range u.Devices {
		if consumed := h[u][u.IDs[i]]; deviceset.TakesShare(device, consumed) {
			parts = append(parts, model.UnusedPart{Kind: deviceset.KindOf(u.Driver, device), Device: device.Name, Capacity: leftOf(device, consumed)})
		}
	}
	var largest *resourceapi.Device
	for _, device := range deviceset.WithRoom(u.Counters, u.Devices, u.Held(h)) {
		if largest == nil || u.Size(device) > u.Size(largest) {
			largest = device
		}
	}
	if largest != nil {
		parts = append(parts, model.UnusedPart{Kind: deviceset.KindOf(u.Driver, u.Whole()), Device: u.Whole().Name, Largest: deviceset.KindOf(u.Driver, largest)})
	}
	return parts
}

// leftOf is what remains of the capacities that shares have taken from.
func leftOf(device *resourceapi.Device, consumed deviceset.Amounts) deviceset.Amounts {
	result := deviceset.Amounts{}
	for name, capacity := range devicemodel.WithoutTurn(device.Capacity) {
		if used := consumed[name]; !used.IsZero() {
			left := capacity.Value.DeepCopy()
			left.Sub(used)
			result[name] = left
		}
	}
	return result
}
