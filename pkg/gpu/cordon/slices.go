package cordon

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// TaintKey is the key of the taint that a driver puts on cordoned devices. The taint has no value.
func TaintKey(driver string) string { return driver + "/" + devicemodel.TaintCordoned }

func isTaintOf(driver string) func(resourceapi.DeviceTaint) bool {
	key := TaintKey(driver)
	return func(taint resourceapi.DeviceTaint) bool { return taint.Key == key }
}

// InEffect says whether a node publishes each of the GPUs, and all their devices with the taint. The
// slices may be those of the whole cluster. While a pool is being rewritten, its old slices count too.
func InEffect(published []*resourceapi.ResourceSlice, node string, gpus []string) bool {
	tainted := map[string]bool{}
	for _, slice := range published {
		if ptr.Deref(slice.Spec.NodeName, "") != node {
			continue
		}
		isTaint := isTaintOf(slice.Spec.Driver)
		for _, d := range slice.Spec.Devices {
			name, err := devicemodel.Parse(d.Name)
			if err != nil || !slices.Contains(gpus, name.Whole().String()) {
				continue
			}
			if !slices.ContainsFunc(d.Taints, isTaint) {
				return false
			}
			tainted[name.Whole().String()] = true
		}
	}
	return !slices.ContainsFunc(gpus, func(gpu string) bool { return !tainted[gpu] })
}

// Lifted returns the slices as they will be when all cordons have ended. Those without the taint
// are returned as they are, and none is modified.
func Lifted(published []*resourceapi.ResourceSlice) []*resourceapi.ResourceSlice {
	result := slices.Clone(published)
	for i, slice := range published {
		for j := range slice.Spec.Devices {
			taints := slice.Spec.Devices[j].Taints
			if len(taints) == 0 || !slices.ContainsFunc(taints, isTaintOf(slice.Spec.Driver)) {
				continue
			}
			if result[i] == slice {
				result[i] = new(*slice)
				result[i].Spec.Devices = slices.Clone(slice.Spec.Devices)
			}
			result[i].Spec.Devices[j].Taints = slices.DeleteFunc(slices.Clone(taints), isTaintOf(slice.Spec.Driver))
		}
	}
	return result
}

// ToleratedBy says whether a claim can get a device that a driver has cordoned.
func ToleratedBy(driver string, claim *resourceapi.ResourceClaim) bool {
	taint := resourceapi.DeviceTaint{Key: TaintKey(driver), Effect: resourceapi.DeviceTaintEffectNoSchedule}
	var all []resourceapi.DeviceToleration
	for i := range claim.Spec.Devices.Requests {
		for _, alternative := range deviceset.Alternatives(&claim.Spec.Devices.Requests[i]) {
			all = append(all, alternative.Tolerations...)
		}
	}
	return slices.ContainsFunc(all, func(t resourceapi.DeviceToleration) bool { return resourceclaim.ToleratesTaint(t, taint) })
}
