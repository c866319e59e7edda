//go:build linux && cgo

package inventory

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// notAvailable is NVML_VALUE_NOT_AVAILABLE, where NVML does not say how much memory a
// process has.
const notAvailable = ^uint64(0)

// RunningProcess is a process as NVML lists it. A client of MPS has its own memory, which is not
// part of its server's.
type RunningProcess struct {
	// PID is the host's. GPUInstance is the ID of its partition, or has all bits set.
	PID, GPUInstance uint32
	UsedBytes        uint64
}

// RunningProcesses lists the processes on a GPU or MIG device, each once, although one with several
// kinds of context is in several of NVML's lists. The code is ERROR_NOT_SUPPORTED if there is no
// list, or if the memory of some process is not known.
func (s Symbols) RunningProcesses(dev nvml.Device) ([]RunningProcess, nvml.Return) {
	var processes []RunningProcess
	result := nvml.ERROR_NOT_SUPPORTED
	for _, list := range s.ProcessLists() {
		infos, ret := list(dev)
		if ret == nvml.ERROR_NOT_SUPPORTED || ret == nvml.ERROR_FUNCTION_NOT_FOUND {
			continue // There are no contexts of this kind.
		}
		if ret != nvml.SUCCESS {
			return nil, ret
		}
		result = nvml.SUCCESS
		for _, info := range infos {
			if info.UsedGpuMemory == notAvailable {
				return nil, nvml.ERROR_NOT_SUPPORTED
			}
			processes = append(processes, RunningProcess{PID: info.Pid, GPUInstance: info.GpuInstanceId, UsedBytes: info.UsedGpuMemory})
		}
	}
	slices.SortFunc(processes, func(a, b RunningProcess) int {
		return cmp.Or(cmp.Compare(a.GPUInstance, b.GPUInstance), cmp.Compare(a.PID, b.PID), cmp.Compare(b.UsedBytes, a.UsedBytes))
	})
	return slices.CompactFunc(processes, func(a, b RunningProcess) bool { return a.GPUInstance == b.GPUInstance && a.PID == b.PID }), result
}

var errNotInitialized = errors.New("the NVIDIA driver is released, or cannot be used")

// DeviceMemory returns the bytes of the GPU or MIG device with a UUID that programs use, and that they
// can use in all. Like [NVML.ProcessMemory], it never initialises NVML.
func (n *NVML) DeviceMemory(uuid string) (used, usable uint64, _ error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.initialized {
		return 0, 0, errNotInitialized
	}

	var memory nvml.Memory_v2
	device, ret := n.handle(uuid)
	if ret == nvml.SUCCESS {
		memory, ret = NewSymbols(n.lib).Memory(device)
	}
	if ret != nvml.SUCCESS {
		return 0, 0, fmt.Errorf("NVML does not give the memory of %s: %w", uuid, ret)
	}
	return memory.Used, memory.Used + memory.Free, nil
}

// Memory reads a device's memory. If NVML cannot tell what the NVIDIA driver reserves, Version is 0,
// and that memory counts as used.
func (s Symbols) Memory(device nvml.Device) (nvml.Memory_v2, nvml.Return) {
	if s.Has("nvmlDeviceGetMemoryInfo_v2") {
		memory, ret := device.GetMemoryInfo_v2()
		if !slices.Contains([]nvml.Return{nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_FUNCTION_NOT_FOUND, nvml.ERROR_ARGUMENT_VERSION_MISMATCH}, ret) {
			memory.Version = 2
			return memory, ret
		}
	}

	memory, ret := device.GetMemoryInfo()
	return nvml.Memory_v2{Total: memory.Total, Free: memory.Free, Used: memory.Used}, ret
}

// ProcessMemory returns the bytes that each process uses of the GPU or MIG device with a UUID, by
// the host's process IDs. It never initialises NVML: it fails while the driver
// is given back, and waits while monitoring is paused.
func (n *NVML) ProcessMemory(uuid string) (map[int]uint64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.initialized {
		return nil, errNotInitialized
	}
	var processes []RunningProcess
	device, ret := n.handle(uuid)
	if ret == nvml.SUCCESS {
		processes, ret = NewSymbols(n.lib).RunningProcesses(device)
	}
	if ret != nvml.SUCCESS {
		return nil, fmt.Errorf("NVML does not give the memory of the processes on %s: %w", uuid, ret)
	}
	memory := make(map[int]uint64, len(processes))
	for _, p := range processes {
		memory[int(p.PID)] += p.UsedBytes
	}
	return memory, nil
}
