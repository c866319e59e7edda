package follow

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// publishLast moves the named devices into a slice of their own at the end, so that kube-scheduler
// takes them only if nothing else on the node fits. A taint would shield the offender from preemption,
// and have autoscalers buy machines. The move costs a generation of the pool; a verdict lasts
// for ten seconds or more, which bounds how often.
func publishLast(published []devicemodel.Slice, names []string) []devicemodel.Slice {
	if len(names) == 0 {
		return published
	}

	var last []resourceapi.Device
	result := slices.Clone(published)
	for i, slice := range published {
		result[i].Devices = nil
		for _, d := range slice.Devices {
			if slices.Contains(names, d.Name) {
				last = append(last, d)
			} else {
				result[i].Devices = append(result[i].Devices, d)
			}
		}
	}

	for devices := range slices.Chunk(last, resourceapi.ResourceSliceMaxDevicesWithAdvancedFeatures) {
		result = append(result, devicemodel.Slice{Devices: devices})
	}
	return result
}
