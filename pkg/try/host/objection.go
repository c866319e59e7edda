package host

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/prometheus/procfs"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

const (
	// leastFree is room for a CUDA context, with some to spare for a desktop.
	leastFree = 1 << 30
	// mostForDesktop tells a browser, which NVML lists under both compute and graphics, from a renderer or a game.
	mostForDesktop = 1 << 30
)

// Choose returns the first GPU that a test would leave as it is, and a text that names it and says why
// earlier ones are left alone.
func (h *Host) Choose(ctx context.Context, node inventory.Node) (inventory.GPU, string, error) {
	var skipped strings.Builder
	for _, gpu := range node.GPUs {
		objection, err := h.Objection(ctx, node, gpu)
		if err != nil {
			return inventory.GPU{}, "", err
		}
		if objection == "" {
			return gpu, fmt.Sprintf("GPU %d, %s%s", gpu.Index, gpu.ProductName, &skipped), nil
		}
		fmt.Fprintf(&skipped, ". GPU %d is left alone: %s", gpu.Index, objection)
	}
	return inventory.GPU{}, "", fmt.Errorf("no GPU can be tested%s", &skipped)
}

// Others names all GPUs but the chosen one, for the kubelet plugin to exclude.
func Others(node inventory.Node, chosen inventory.GPU) []string {
	var others []string
	for _, gpu := range node.GPUs {
		if id := cmp.Or(gpu.UUID, gpu.PCIBusID); id != "" && id != chosen.UUID {
			others = append(others, id)
		}
	}
	return others
}

// Objection says why a GPU of the node must be left alone. It is empty if the GPU may be tested.
func (h *Host) Objection(ctx context.Context, node inventory.Node, gpu inventory.GPU) (string, error) {
	visible, err := h.isVisible(node, gpu)
	switch {
	case err != nil:
		return "", err
	case !visible:
		return "CUDA_VISIBLE_DEVICES does not name it", nil
	case len(h.Indexes) > 0 && !slices.Contains(h.Indexes, gpu.Index):
		return "--gpu does not name it", nil
	case gpu.Problem != "":
		return gpu.Problem, nil
	}

	return withNVML(ctx, h, func() (string, error) {
		device, ret := inventory.Handle(h.lib, gpu.UUID)
		if ret != nvml.SUCCESS {
			return "it cannot be opened: " + ret.Error(), nil
		}

		mode, modeRead := device.GetComputeMode()
		computing, idle := h.use(device)
		devices := devicemodel.Build(node, devicemodel.Policy{}).DevicesOf(gpu.UUID)
		switch {
		case !h.migIsOff(device):
			return "its MIG mode is on or unknown, and a claim could turn it off", nil
		case modeRead != nvml.ERROR_NOT_SUPPORTED && (modeRead != nvml.SUCCESS || mode != nvml.COMPUTEMODE_DEFAULT):
			return "its compute mode is unknown or not the default, and a share would change it", nil
		case freeBytes(device) < leastFree:
			return "less than 1 GiB of its memory is known to be free", nil
		case h.Partition && !slices.ContainsFunc(devices, func(d devicemodel.Device) bool { return d.OnDemand }):
			return "it has no MIG mode that can be turned on without a reset; leave out --partition", nil
		case h.Partition && !idle:
			return "it may be in use, and --partition needs an idle GPU", nil
		case computing && !h.Busy:
			return "other CUDA programs may be using it; add --busy to run the test beside them", nil
		}
		return "", nil
	})
}

// migIsOff is also true for a GPU without MIG, and false while a change is pending.
func (h *Host) migIsOff(device nvml.Device) bool {
	if !inventory.NewSymbols(h.lib).Has("nvmlDeviceGetMigMode") {
		return true
	}
	now, pending, ret := device.GetMigMode()
	return ret == nvml.ERROR_NOT_SUPPORTED || (ret == nvml.SUCCESS && now == nvml.DEVICE_MIG_DISABLE && pending == now)
}

// use reports whether more than a desktop may run on a GPU, and whether it is certain that nothing does.
// The server of MPS is in the list of compute processes, so its clients need no list of their own.
func (h *Host) use(device nvml.Device) (computing, idle bool) {
	if len(inventory.NewSymbols(h.lib).ProcessLists()) < 2 {
		return true, false
	}
	compute, computeRead := device.GetComputeRunningProcesses()
	graphics, graphicsRead := device.GetGraphicsRunningProcesses()
	if computeRead != nvml.SUCCESS || (graphicsRead != nvml.SUCCESS && graphicsRead != nvml.ERROR_NOT_SUPPORTED) {
		return true, false
	}

	if h.hasHiddenWork(device, memoryByProcess(slices.Concat(compute, graphics))) {
		return true, false
	}

	computing = slices.ContainsFunc(compute, func(c nvml.ProcessInfo) bool {
		return c.UsedGpuMemory > mostForDesktop || !slices.ContainsFunc(graphics, func(g nvml.ProcessInfo) bool { return g.Pid == c.Pid })
	})
	return computing, len(compute)+len(graphics) == 0
}

// hasHiddenWork finds processes outside this PID namespace, of which NVML shows only the memory.
func (h *Host) hasHiddenWork(device nvml.Device, visible Processes) bool {
	// Only this version of the call leaves out the memory that the NVIDIA driver reserves.
	if !inventory.NewSymbols(h.lib).Has("nvmlDeviceGetMemoryInfo_v2") {
		return false
	}
	memory, ret := device.GetMemoryInfo_v2()
	if ret != nvml.SUCCESS {
		return ret != nvml.ERROR_NOT_SUPPORTED
	}

	for _, bytes := range visible {
		memory.Used -= min(memory.Used, bytes)
	}
	return memory.Used > mostForDesktop
}

// freeBytes is 0 if it is unknown. With unified memory, it is the machine's available RAM.
func freeBytes(device nvml.Device) uint64 {
	switch memory, ret := device.GetMemoryInfo(); {
	case ret == nvml.SUCCESS:
		return memory.Free
	case ret != nvml.ERROR_NOT_SUPPORTED:
		return 0
	}

	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return 0
	}
	ram, err := proc.Meminfo()
	if err != nil || ram.MemAvailableBytes == nil {
		return 0
	}
	return *ram.MemAvailableBytes
}
