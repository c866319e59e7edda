//go:build linux && cgo

package inventory

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// ProcessLists returns the NVML process lists that the library supports, one for each kind of
// context. A process with several kinds is in several lists.
func (s Symbols) ProcessLists() []func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return) {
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

// Processes returns the host's IDs of the processes on each of some GPUs, by UUID. Like any
// other fact, processes that NVML does not list are absent. It never initialises NVML, so it
// finds none while the driver is given back.
func (n *NVML) Processes(gpus []string) map[string][]int {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.initialized {
		return nil
	}
	lists := NewSymbols(n.lib).ProcessLists()
	processes := map[string][]int{}
	for _, uuid := range gpus {
		device, ret := Handle(n.lib, uuid)
		if ret != nvml.SUCCESS {
			continue
		}
		for _, list := range lists {
			if infos, ret := list(device); ret == nvml.SUCCESS {
				for _, info := range infos {
					processes[uuid] = append(processes[uuid], int(info.Pid))
				}
			}
		}
	}
	return processes
}
