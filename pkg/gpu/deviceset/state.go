package deviceset

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/health"
)

// State says how a GPU counts in the totals of the map and of a GPUNode.
type State int

// The states of a GPU. Only a Free GPU counts as free, and a Broken GPU does not count as used.
const (
	Free State = iota
	InUse
	Blocked
	Broken
)

// StateOf judges a GPU by its published devices, whether claims hold any part of it, and whether its
// node is [Closed].
func StateOf(driver string, devices []*resourceapi.Device, held, closed bool) State {
	unhealthy := func(d *resourceapi.Device) bool {
		return slices.ContainsFunc(d.Taints, func(t resourceapi.DeviceTaint) bool {
			return t.Key == driver+"/"+devicemodel.TaintHealth && health.Action(t.Value).IsUnhealthy()
		})
	}

	switch {
	case len(devices) == 0 || slices.ContainsFunc(devices, unhealthy):
		return Broken
	case closed || !slices.ContainsFunc(devices, func(d *resourceapi.Device) bool { return !Tainted(d) }):
		return Blocked
	case held:
		return InUse
	}
	return Free
}
