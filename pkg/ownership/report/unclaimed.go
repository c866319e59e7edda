package report

import (
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/util/display"
)

// withoutClaims says where pods use GPUs that no claim accounts for. It is empty if none does.
func (o *Options) withoutClaims(published []*resourceapi.ResourceSlice) string {
	held := func(taint resourceapi.DeviceTaint) bool {
		return taint.Key == o.Driver+"/"+devicemodel.TaintDevicePlugin && taint.Value == devicemodel.TaintValueHeld
	}

	var nodes []string
	for _, slice := range published {
		node := slice.Spec.Pool.Name
		if (o.Node == "" || o.Node == node) && slices.ContainsFunc(slice.Spec.Devices, func(d resourceapi.Device) bool { return slices.ContainsFunc(d.Taints, held) }) {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return ""
	}

	slices.Sort(nodes)
	return fmt.Sprintf("Pods without a claim use GPUs of %s; `%s doctor` names them", display.Some(slices.Compact(nodes), 3), o.Program)
}

// outOfService returns the GPUs whose devices have the taint [devicemodel.TaintOutOfService].
func (o *Options) outOfService(published []*resourceapi.ResourceSlice) sets.Set[deviceKey] {
	key := o.Driver + "/" + devicemodel.TaintOutOfService
	gpus := sets.New[deviceKey]()
	for _, slice := range published {
		for i := range slice.Spec.Devices {
			d := &slice.Spec.Devices[i]
			if slices.ContainsFunc(d.Taints, func(taint resourceapi.DeviceTaint) bool { return taint.Key == key }) {
				gpus.Insert(deviceKey{slice.Spec.Pool.Name, deviceset.GPUOf(d.Name)})
			}
		}
	}
	return gpus
}
