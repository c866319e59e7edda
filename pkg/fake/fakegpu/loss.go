package fakegpu

import (
	"maps"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// DefaultLoss is the code of a GPU that is lost for no stated reason.
const DefaultLoss = "gpu-is-lost"

// lossCodes are the codes of a GPU that cannot be opened, by the name that users write.
//
// By nvml.h, nvmlDeviceGetHandleByIndex_v2 returns each of them for that GPU, and
// nvmlDeviceGetHandleByUUID the first three if any GPU has the trouble. The last is what users
// get for a GPU that fell off the bus (NVIDIA/open-gpu-kernel-modules, issue 387). That it spoils
// a search too is the worse of two possibilities.
var lossCodes = map[string]nvml.Return{
	DefaultLoss:          nvml.ERROR_GPU_IS_LOST,
	"insufficient-power": nvml.ERROR_INSUFFICIENT_POWER,
	"irq-issue":          nvml.ERROR_IRQ_ISSUE,
	"unknown":            nvml.ERROR_UNKNOWN,
}

// LossCodes are the codes that a lost GPU can return.
func LossCodes() []string { return slices.Sorted(maps.Keys(lossCodes)) }

// LoseGPUWith is [Machine.LoseGPU] with one of [LossCodes], which the GPU's calls and every
// search by UUID return. Unless it is [DefaultLoss], the GPU cannot be opened either, and no XID is
// raised. [Machine.RestoreGPU] and [Machine.ResetGPU] bring the GPU back.
//
// "unknown" is what firmware that does not answer causes. With it and with [DefaultLoss], a process that
// has opened the GPU still gets its handle and identity. A process that fails to open it with "unknown"
// keeps failing until its last shutdown of NVML.
func (m *Machine) LoseGPUWith(id, code string) error {
	if _, ok := lossCodes[code]; !ok {
		return inputErrorf("unknown code %q; valid values: %s", code, strings.Join(LossCodes(), ", "))
	}
	return m.changeGPU(id, func(v gpuView) error {
		if code != DefaultLoss {
			v.Lost, v.LossCode = true, code
			return nil
		}
		if !v.Lost {
			v.raiseXID(XIDFallenOffBus, noInstance)
		}
		v.Lost, v.LossCode = true, ""
		return nil
	})
}

// leftOut is the LossCode of [Machine.LeaveOutGPU].
const leftOut = "left-out"

// LeaveOutGPU makes a GPU fail to start, as after "RmInitAdapter failed" in the kernel's log. It stays
// bound to the kernel module, but a process that initializes NVML from now on does not count it until its
// last shutdown. For other processes, its firmware is silent. [Machine.RestoreGPU] ends that.
func (m *Machine) LeaveOutGPU(id string) error {
	return m.changeGPU(id, func(v gpuView) error {
		v.Lost = true
		v.LossCode = leftOut
		return nil
	})
}

// loss is what calls on a lost GPU return.
func (g *gpu) loss() nvml.Return {
	if code, ok := lossCodes[g.LossCode]; ok {
		return code
	}
	if g.LossCode == leftOut {
		return nvml.ERROR_UNKNOWN
	}
	return nvml.ERROR_GPU_IS_LOST
}
