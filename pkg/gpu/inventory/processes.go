//go:build linux && cgo

package inventory

import (
	"maps"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/util/natural"
)

// ProcessLists returns the NVML process lists that the library supports, one for each kind of
// context. A process with several kinds is in several lists.
func (s Symbols) ProcessLists() []func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return) {
	if s.overrunsProcessLists() {
		return nil
	}
	var lists []func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return)
	add := func(symbol string, read func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return)) {
		if s.Has(symbol + "_v3|" + symbol + "_v2|" + symbol) {
			lists = append(lists, read)
		}
	}
	add("nvmlDeviceGetComputeRunningProcesses", nvml.Device.GetComputeRunningProcesses)
	add("nvmlDeviceGetGraphicsRunningProcesses", nvml.Device.GetGraphicsRunningProcesses)
	add("nvmlDeviceGetMPSComputeRunningProcesses", nvml.Device.GetMPSComputeRunningProcesses)
	return lists
}

// overrunsProcessLists says whether the library may write beyond go-nvml's buffer. Drivers 535.43
// to 535.86 have longer entries in the same version of the calls (NVIDIA/go-nvml, issue 75). Later
// ones have a call of their own for those.
func (s Symbols) overrunsProcessLists() bool {
	if !s.Has("nvmlDeviceGetComputeRunningProcesses_v3") || s.Has("nvmlDeviceGetRunningProcessDetailList") {
		return false
	}
	version, ret := s.lib.SystemGetDriverVersion()
	return ret != nvml.SUCCESS || (natural.Compare(version, "535") >= 0 && natural.Compare(version, "535.98") < 0)
}

// Processes returns the host's IDs of the processes on each of some GPUs, by UUID. Like any
// other fact, processes that NVML does not list are absent. It never initialises NVML, so it
// finds none while the driver is given back. A GPU that hangs keeps the processes that it had.
func (n *NVML) Processes(gpus []string) map[string][]int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.initialized {
		return nil
	}
	lists := NewSymbols(n.lib).ProcessLists()
	processes := map[string][]int{}
	for _, uuid := range gpus {
		device, ret := n.handle(uuid)
		var pids []int
		if ret == nvml.SUCCESS {
			pids, ret = processesOn(device, lists)
		}
		if ret == NoAnswer {
			pids = n.processes[uuid]
		}
		if len(pids) > 0 {
			processes[uuid] = pids
		}
	}
	n.processes = maps.Clone(processes)
	return processes
}

// processesOn returns the IDs in the lists that can be read. It fails only with [NoAnswer].
func processesOn(device nvml.Device, lists []func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return)) (pids []int, _ nvml.Return) {
	for _, list := range lists {
		switch infos, ret := list(device); ret {
		case NoAnswer:
			return nil, ret
		case nvml.SUCCESS:
			for _, info := range infos {
				pids = append(pids, int(info.Pid))
			}
		}
	}
	return pids, nvml.SUCCESS
}
