package gpunode

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/ownership"
)

// Usage counts the free and the used GPUs of a node, as the map does.
func Usage(driver string, node *corev1.Node, model *devicemodel.Model, owners []ownership.Owner) *fleet.GPUUsage {
	// This includes the partitions that no longer fit, which only GPUs in use have.
	devices := map[string][]*resourceapi.Device{}
	for _, slice := range model.Slices(nil) {
		for i := range slice.Devices {
			gpu := deviceset.GPUOf(slice.Devices[i].Name)
			devices[gpu] = append(devices[gpu], &slice.Devices[i])
		}
	}

	held := map[string]float64{}
	for i := range owners {
		held[deviceset.GPUOf(owners[i].Device.Name)] += owners[i].Device.Fraction
	}

	var free int32
	var used float64
	for _, gpu := range slices.Sorted(maps.Keys(devices)) {
		switch deviceset.StateOf(driver, devices[gpu], held[gpu] > 0, deviceset.Closed(node) != "") {
		case deviceset.Free:
			free++
		case deviceset.InUse, deviceset.Blocked:
			used += min(1, held[gpu])
		}
	}
	return &fleet.GPUUsage{FreeGPUs: free, UsedGPUs: fmt.Sprintf("%.2f", used)}
}
