//go:build linux && cgo

package inventory

import (
	"fmt"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// Advise is the error for an NVML call that should have changed a GPU: its code, and what to do
// about it where that does not depend on the call.
func Advise(ret nvml.Return) error {
	advice := ""
	switch ret {
	case nvml.ERROR_NO_PERMISSION:
		advice = "run this program as root in a privileged container; in a virtual machine, its host has to allow it"
	case NoAnswer:
		advice = problemNoAnswer
	case nvml.ERROR_GPU_IS_LOST:
		advice = problemLost
	case nvml.ERROR_RESET_REQUIRED:
		advice = problemReset
	case nvml.ERROR_INSUFFICIENT_POWER, nvml.ERROR_IRQ_ISSUE:
		advice = handleProblem(ret)
	case nvml.ERROR_NOT_SUPPORTED:
		advice = "this GPU, or its driver, cannot do that"
	case nvml.ERROR_TIMEOUT, nvml.ERROR_UNKNOWN:
		advice = "the kernel's log may say more (dmesg, lines with NVRM)"
	default:
		return ret
	}
	return fmt.Errorf("%w: %s", ret, advice)
}

// Users lists the processes that compute or draw on a GPU or MIG device, such as
// "7 (train), 9 (train)". It is empty if there are none, or NVML does not say.
func Users(lib nvml.Interface, device nvml.Device) string {
	if NewSymbols(lib).overrunsProcessLists() {
		return ""
	}
	var users []string
	seen := map[uint32]bool{}
	for _, list := range []func() ([]nvml.ProcessInfo, nvml.Return){device.GetComputeRunningProcesses, device.GetGraphicsRunningProcesses} {
		processes, ret := list()
		if ret == NoAnswer {
			return "that are not known, because " + problemNoAnswer
		}
		for _, p := range processes {
			if seen[p.Pid] {
				continue
			}
			seen[p.Pid] = true
			user := fmt.Sprint(p.Pid)
			if name, ret := lib.SystemGetProcessName(int(p.Pid)); ret == nvml.SUCCESS {
				user += " (" + name + ")"
			}
			users = append(users, user)
		}
	}
	return strings.Join(users, ", ")
}
