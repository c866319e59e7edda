package devicemodel

import (
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
)

// TaintValueGone is the value of [TaintMissing], with the effect NoExecute, on a device that another has
// replaced in a reboot. It is that device's type too, so that no class of the chart selects it.
const TaintValueGone = "gone"

// WithGone returns slices of the model with devices that only have Kubernetes delete the pods that hold
// them. gone has the name of each one's successor, whose attributes it borrows: a selector that reads a
// missing one would fail on all nodes. They consume no counter.
func (m *Model) WithGone(published []Slice, gone map[string]string, taintDomain string) []Slice {
	if len(gone) == 0 {
		return published
	}

	result := slices.Clone(published)
	for i := range result {
		result[i].Devices = slices.DeleteFunc(slices.Clone(result[i].Devices), func(d resourceapi.Device) bool { return gone[d.Name] != "" })
	}

	var devices []resourceapi.Device
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		successor, known := m.Device(gone[name])
		if !known {
			continue
		}
		a := attributes(maps.Clone(successor.API.Attributes))
		for _, identity := range []resourceapi.QualifiedName{AttributeType, AttributeUUID, AttributeParentUUID, AttributeExtendedResource} {
			a[identity] = resourceapi.DeviceAttribute{StringValue: new(TaintValueGone)}
		}
		devices = append(devices, resourceapi.Device{
			Name: name, Attributes: a, Capacity: successor.API.Capacity, AllowMultipleAllocations: successor.API.AllowMultipleAllocations,
			Taints: []resourceapi.DeviceTaint{{Key: taintDomain + "/" + TaintMissing, Value: TaintValueGone, Effect: resourceapi.DeviceTaintEffectNoExecute}},
		})
	}

	for chunk := range slices.Chunk(devices, maxDevicesPerSlice) {
		result = append(result, Slice{Devices: chunk})
	}
	return result
}
