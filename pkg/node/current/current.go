// Package current hands the latest state of a node's GPUs from the kubelet plugin's loop to the
// plugin's other parts. It does not know how that state is found.
package current

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
)

// View holds the latest [Version]. One goroutine replaces it, and any goroutine may load it.
type View struct {
	latest atomic.Pointer[Version]
}

// Version is the state at one moment. It must not be modified.
type Version struct {
	follow.View
	replaced chan struct{}
}

// New returns a view that starts with the given state.
func New(first follow.View) *View {
	v := &View{}
	v.latest.Store(&Version{View: first, replaced: make(chan struct{})})
	return v
}

// Load returns the latest version.
func (v *View) Load() *Version { return v.latest.Load() }

// Has reports whether the last reading found a GPU in the machine, even if NVML left it out.
// Without a reading from a usable NVIDIA driver, the machine may have any GPU.
func (v *View) Has(uuid string) bool {
	last := v.Load()
	if !inventory.DriverUsable(last.Node) {
		return true
	}

	listed := slices.ContainsFunc(last.Node.GPUs, func(gpu inventory.GPU) bool { return gpu.UUID == uuid })
	return listed || slices.Contains(slices.Concat(last.Node.Unlisted, last.Node.LeftOut), last.Health[uuid].PCIBusID)
}

// Replace makes a state the latest one, and returns the previous state.
func (v *View) Replace(state follow.View) follow.View {
	before := v.latest.Swap(&Version{View: state, replaced: make(chan struct{})})
	close(before.replaced)
	return before.View
}

// Replaced returns a channel that is closed when there is a newer version.
func (v *Version) Replaced() <-chan struct{} { return v.replaced }

// HealthRecords returns the health of all GPUs, sorted by PCI address.
func (v *Version) HealthRecords() []health.Record {
	return slices.SortedFunc(maps.Values(v.Health), func(a, b health.Record) int {
		return cmp.Or(cmp.Compare(a.PCIBusID, b.PCIBusID), cmp.Compare(a.GPU, b.GPU))
	})
}
