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
	// A fault of one partition leaves the rest of its GPU in use.
	healthy := func(d *resourceapi.Device) bool { return !HealthOf(driver, d).IsUnhealthy() }
	brokenWhole := func(d *resourceapi.Device) bool { return d.Name == GPUOf(d.Name) && !healthy(d) }

	switch {
	case !slices.ContainsFunc(devices, healthy) || slices.ContainsFunc(devices, brokenWhole):
		return Broken
	case closed || !slices.ContainsFunc(devices, func(d *resourceapi.Device) bool { return !Tainted(d) }):
		return Blocked
	case held:
		return InUse
	}
	return Free
}

// HealthOf is the worst action that a device's taints call for.
func HealthOf(driver string, device *resourceapi.Device) health.Action {
	worst := health.None
	for _, taint := range device.Taints {
		if taint.Key == driver+"/"+devicemodel.TaintHealth {
			worst = health.Worse(worst, health.Action(taint.Value))
		}
	}
	return worst
}
