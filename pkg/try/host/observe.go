package host

import (
	"context"
	"fmt"
	"math"
	"os"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

func withDevice[T any](ctx context.Context, h *Host, uuid string, use func(nvml.Device) (T, error)) (T, error) {
	return withNVML(ctx, h, func() (none T, _ error) {
		device, ret := inventory.Handle(h.lib, uuid)
		if ret != nvml.SUCCESS {
			return none, fmt.Errorf("open the GPU: %w", ret)
		}
		return use(device)
	})
}

// FreeBytes is the memory of a GPU that is known to be free.
func (h *Host) FreeBytes(ctx context.Context, uuid string) (uint64, error) {
	return withDevice(ctx, h, uuid, func(device nvml.Device) (uint64, error) { return freeBytes(device), nil })
}

// SupportsReadings is false only if NVML says that it supports neither a GPU's temperature nor its utilization.
func (h *Host) SupportsReadings(ctx context.Context, uuid string) (bool, error) {
	return withDevice(ctx, h, uuid, func(device nvml.Device) (bool, error) {
		_, temperature := nvmlquery.Temperature(inventory.NewSymbols(h.lib), device)
		_, utilization := device.GetUtilizationRates()
		return temperature != nvml.ERROR_NOT_SUPPORTED || utilization != nvml.ERROR_NOT_SUPPORTED, nil
	})
}

// Processes has bytes of GPU memory by NVML's process ID, or 0 where NVML has no figure.
type Processes map[uint32]uint64

// memoryByProcess counts a process once that is in several lists.
func memoryByProcess(listed []nvml.ProcessInfo) Processes {
	all := Processes{}
	for _, p := range listed {
		if p.UsedGpuMemory == math.MaxUint64 { // NVML_VALUE_NOT_AVAILABLE
			p.UsedGpuMemory = 0
		}
		all[p.Pid] = max(all[p.Pid], p.UsedGpuMemory)
	}
	return all
}

// Processes lists those of a GPU. Only the list of compute processes must be readable.
func (h *Host) Processes(ctx context.Context, uuid string) (Processes, error) {
	return withDevice(ctx, h, uuid, func(device nvml.Device) (Processes, error) {
		lists := inventory.NewSymbols(h.lib).ProcessLists()
		if len(lists) == 0 {
			return nil, nvml.ERROR_NOT_SUPPORTED
		}

		var all []nvml.ProcessInfo
		for i, list := range lists {
			listed, ret := list(device)
			if i == 0 && ret != nvml.SUCCESS {
				return nil, ret
			}
			all = append(all, listed...)
		}
		return memoryByProcess(all), nil
	})
}

// MayHideProcesses is true in a container. The kernel gives its first PID namespace a fixed number.
func MayHideProcesses() bool {
	namespace, err := os.Readlink("/proc/self/ns/pid")
	return err != nil || namespace != "pid:[4026531836]"
}
