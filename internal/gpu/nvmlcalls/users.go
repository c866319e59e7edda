//go:build linux && cgo

package nvmlcalls

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// Only the first Init and the last Shutdown reach NVML. It would merely count the others (nvml.h), and
// they might wait there for a read that hangs.

func (l library) Init() nvml.Return { return l.tracker.open(l.Interface.Init) }

func (l library) InitWithFlags(flags uint32) nvml.Return {
	return l.tracker.open(func() nvml.Return { return l.Interface.InitWithFlags(flags) })
}

func (l library) Shutdown() nvml.Return { return l.tracker.close() }

func (t *Tracker) open(initialize func() nvml.Return) (ret nvml.Return) {
	t.opening.Lock()
	defer t.opening.Unlock()
	if t.addUsers(1) > 1 {
		return nvml.SUCCESS
	}

	s := scope{tracker: t}
	defer s.end(s.begin("Init"), &ret)
	t.attached.Clear()
	t.mu.Lock()
	t.openings++
	t.mu.Unlock()

	ret = initialize()
	if ret != nvml.SUCCESS && ret != nvml.ERROR_ALREADY_INITIALIZED {
		t.addUsers(-1)
	}
	return ret
}

func (t *Tracker) close() (ret nvml.Return) {
	t.opening.Lock()
	defer t.opening.Unlock()
	if t.addUsers(-1) > 0 {
		return nvml.SUCCESS
	}

	s := scope{tracker: t}
	defer s.end(s.begin("Shutdown"), &ret)
	return t.lib.Shutdown()
}

func (t *Tracker) addUsers(count int) (users int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.users = max(t.users+count, 0)
	return t.users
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
