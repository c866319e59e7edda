package fakegpu

import (
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// opening is what NVIDIA's library remembers from its first Init to its last Shutdown. e2e/nvidia
// compares these rules with that library. The library's lock guards it.
type opening struct {
	// gpus has the result of the first attempt to open each GPU, by UUID.
	gpus map[string]nvml.Return
	// indexes has each GPU's MIG devices as they were at the last listing. One without a UUID is a free index.
	indexes map[string][]migView
	// listedAt is the last event that each of those listings knew of.
	listedAt map[string]uint64
	// blocked has the GPUs on which the sample of a partition has failed.
	blocked map[string]bool
	// leftOut are the UUIDs of the GPUs that failed to start when the library was initialized.
	leftOut []string
}

func newOpening() *opening {
	return &opening{gpus: map[string]nvml.Return{}, indexes: map[string][]migView{}, listedAt: map[string]uint64{}, blocked: map[string]bool{}}
}

// leaveOut notes the GPUs that the opening does not list.
func (o *opening) leaveOut(st *state) {
	for _, v := range st.present() {
		if v.LossCode == leftOut {
			o.leftOut = append(o.leftOut, v.uuid)
		}
	}
}

// without is the machine as an opening sees it that has left out some GPUs.
func (s *state) without(uuids []string) *state {
	if len(uuids) == 0 {
		return s
	}

	seen := *s
	seen.views = slices.DeleteFunc(slices.Clone(s.present()), func(v gpuView) bool { return slices.Contains(uuids, v.uuid) })
	for i := range seen.views {
		seen.views[i].state = &seen
	}
	return &seen
}

// cachedCalls are answered without the kernel, once a GPU has been opened.
var cachedCalls = []string{
	"GetUUID", "GetPciInfo", "GetSerial", "GetMinorNumber", "GetIndex", "GetName", "GetArchitecture", "IsMigDeviceHandle",
	"GetBrand", "GetCudaComputeCapability", "GetVirtualizationMode", "GetMaxMigDeviceCount", "GetMigDeviceHandleByIndex",
	"GetSupportedEventTypes", "GpmQueryDeviceSupport", "GetFieldValues",
}

// open gives the handle of a GPU that was found by its index or address.
func (l *library) open(v gpuView) (nvml.Device, nvml.Return) {
	l.mu.Lock()
	defer l.mu.Unlock()

	ret, remembered := l.opening.gpus[v.uuid]
	switch {
	case v.Lost && v.loss() != nvml.ERROR_GPU_IS_LOST && v.loss() != nvml.ERROR_UNKNOWN:
		return nil, v.loss()
	case remembered:
	case !v.Lost:
		l.opening.gpus[v.uuid] = nvml.SUCCESS
	case v.loss() == nvml.ERROR_UNKNOWN:
		ret = nvml.ERROR_UNKNOWN
		l.opening.gpus[v.uuid] = ret
	}

	if ret != nvml.SUCCESS {
		return nil, ret
	}
	return l.device(v.uuid), ret
}

// hasCached reports whether a lost GPU's identity is still known.
func (l *library) hasCached(v gpuView) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	ret, remembered := l.opening.gpus[v.uuid]
	return remembered && ret == nvml.SUCCESS && (v.loss() == nvml.ERROR_GPU_IS_LOST || v.loss() == nvml.ERROR_UNKNOWN)
}

// list returns a GPU's MIG devices by index. New devices get their indexes before those of destroyed
// ones are freed.
func (l *library) list(v gpuView) []migView {
	l.mu.Lock()
	defer l.mu.Unlock()

	// Another thread may have listed a newer state since the caller read this one.
	if v.state.LastEvent < l.opening.listedAt[v.uuid] {
		return l.opening.indexes[v.uuid]
	}
	l.opening.listedAt[v.uuid] = v.state.LastEvent

	indexes := slices.Clone(l.opening.indexes[v.uuid])
	existing := v.migDevices()
	for _, m := range existing {
		switch free := indexOf(indexes, ""); {
		case indexOf(indexes, m.uuid) >= 0:
		case free >= 0:
			indexes[free] = m
		default:
			indexes = append(indexes, m)
		}
	}
	for i, m := range indexes {
		if indexOf(existing, m.uuid) < 0 {
			indexes[i] = migView{}
		}
	}

	l.opening.indexes[v.uuid] = indexes
	return indexes
}

func indexOf(devices []migView, uuid string) int {
	return slices.IndexFunc(devices, func(m migView) bool { return m.uuid == uuid })
}

// survives reports whether an object of a partition is from the present opening, and notes the call if not.
func (l *library) survives(from *opening, call string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()

	current := from == l.opening && l.users > 0
	if !current && !slices.Contains(l.crashingCalls, call) {
		l.crashingCalls = append(l.crashingCalls, call)
	}
	return current
}

// CrashingCalls are the calls that this process has made with a partition's handle or sample from
// before NVML's last shutdown. The fake answers them with an error. NVIDIA's library crashes.
func (m *Machine) CrashingCalls() []string {
	m.library.mu.Lock()
	defer m.library.mu.Unlock()
	return slices.Clone(m.library.crashingCalls)
}

// present calls f with the present opening, under its lock.
func (l *library) present(f func(*opening)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.opening)
}
