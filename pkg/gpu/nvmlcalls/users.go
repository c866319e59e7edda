//go:build linux && cgo

package nvmlcalls

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// CountUsersWith is called by [inventory.Library], which passes on only the first Init and the last Shutdown.
func (l library) CountUsersWith(count func() int) { l.tracker.users = count }

func (l library) Init() nvml.Return { return l.open(l.Interface.Init) }

func (l library) InitWithFlags(flags uint32) nvml.Return {
	return l.open(func() nvml.Return { return l.Interface.InitWithFlags(flags) })
}

func (l library) Shutdown() (ret nvml.Return) {
	defer l.end(l.begin("Shutdown"), &ret)
	return l.Interface.Shutdown()
}

// open begins a new era.
func (s scope) open(initialize func() nvml.Return) (ret nvml.Return) {
	defer s.end(s.begin("Init"), &ret)
	s.tracker.attached.Clear()

	s.tracker.mu.Lock()
	s.tracker.openings++
	s.tracker.mu.Unlock()
	return initialize()
}

// Era says for how long NVML's objects of a GPU hold.
type Era struct {
	// Opening changes when NVML is initialized again. NVML crashes on a partition's handle or sample
	// from an earlier opening.
	Opening uint64
	// MIGEvents changes when somebody hears that the GPU's partitions have changed. Nothing else tells a
	// partition from an equal one that has replaced it.
	MIGEvents uint64
}

// EraOf returns the present era of a GPU. It is not known for the handle of a library that is not
// tracked. The caller must hold an Init.
func EraOf(gpu nvml.Device) (era Era, known bool) {
	h, tracked := gpu.(device)
	if !tracked {
		return Era{}, false
	}

	h.tracker.mu.Lock()
	defer h.tracker.mu.Unlock()
	return Era{Opening: h.tracker.openings, MIGEvents: h.tracker.migEvents[h.gpu]}, true
}
