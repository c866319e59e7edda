// Package condition describes what a GPU's driver reports about its health, in words.
package condition

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// Condition is what the driver says about a GPU's health. Nothing is wrong with a GPU that has
// the zero value.
type Condition struct {
	// RecoveryAction is what the driver asks for, one of [RecoveryActions]; empty is none.
	RecoveryAction string `json:"recoveryAction,omitempty"`
	// MemoryRepair is "pending" while memory rows wait for a reset to be remapped (pages to
	// be retired, before Ampere), and "failed" once they cannot be.
	MemoryRepair string `json:"memoryRepair,omitempty"`
	// UnitRepairPending is true while a channel or a TPC waits for a reset to be repaired.
	UnitRepairPending bool `json:"unitRepairPending,omitempty"`
	// Fabric is the progress of the GPU's registration with the NVSwitch fabric: "not-started"
	// or "in-progress", or complete with the status "failed" or "not-supported"; empty is complete.
	Fabric string `json:"fabric,omitempty"`
	// Drained is what NVML answers after "nvidia-smi drain". Unlike a real one, the GPU still takes new processes.
	Drained bool `json:"drained,omitempty"`
}

// RecoveryActions are the names of nvmlDeviceGpuRecoveryAction_t, by number.
var RecoveryActions = []string{
	"none", "gpu-reset", "node-reboot", "drain-p2p", "drain-and-reset", "recover-imex-domain", "bus-reset", "system-reboot",
}

// Repair states, and fabric states by number (NVML_GPU_FABRIC_STATE_*).
const (
	Pending = "pending"
	Failed  = "failed"
)

var fabricStates = []string{"", "not-started", "in-progress", "complete"}

// fabricErrors are the statuses of a registration that is complete, but not a success. The kernel
// passes on whatever the fabric manager answered (subdeviceCtrlCmdGetGpuFabricProbeInfo_IMPL in
// NVIDIA/open-gpu-kernel-modules).
var fabricErrors = map[string]nvml.Return{Failed: nvml.ERROR_UNKNOWN, "not-supported": nvml.ERROR_NOT_SUPPORTED}

// FabricStatus is the result of a registration that is complete.
func (c Condition) FabricStatus() nvml.Return { return fabricErrors[c.Fabric] }

// Action is RecoveryAction as NVML has it.
func (c Condition) Action() nvml.DeviceGpuRecoveryAction {
	return nvml.DeviceGpuRecoveryAction(max(0, slices.Index(RecoveryActions, c.RecoveryAction)))
}

// FabricState is Fabric as NVML has it.
func (c Condition) FabricState() uint8 {
	if c.Fabric == "" || c.FabricStatus() != nvml.SUCCESS {
		return nvml.GPU_FABRIC_STATE_COMPLETED
	}
	return uint8(slices.Index(fabricStates, c.Fabric))
}

// Normal is the condition with empty words for everything that is healthy. It is an error if a
// word is not known.
func (c Condition) Normal() (Condition, error) {
	for _, w := range []struct {
		word    *string
		what    string
		known   []string
		inOrder string
	}{
		{&c.RecoveryAction, "recovery action", RecoveryActions, "none"},
		{&c.MemoryRepair, "state of the memory's repair", []string{"none", Pending, Failed}, "none"},
		{&c.Fabric, "state of the fabric", slices.Concat(fabricStates[1:], slices.Sorted(maps.Keys(fabricErrors))), "complete"},
	} {
		switch {
		case *w.word == w.inOrder:
			*w.word = ""
		case *w.word != "" && !slices.Contains(w.known, *w.word):
			return c, fmt.Errorf("unknown %s %q; valid values: %s", w.what, *w.word, strings.Join(w.known, ", "))
		}
	}
	return c, nil
}

// Reset is the condition after a reset: what waited for one is done. Memory that cannot
// be repaired stays so.
func (c Condition) Reset() Condition {
	c.RecoveryAction, c.UnitRepairPending = "", false
	if c.MemoryRepair == Pending {
		c.MemoryRepair = ""
	}
	return c
}

// resetXIDs are the XIDs after which the driver asks for a reset of the GPU. NVIDIA's Xid catalog
// also advises one after 46 and 140, but its column "Xid 154 linkage" is empty for them. It is
// empty for 119 too, which here stands for three in a row: then the kernel marks the GPU for a reset
// (RPC_TIMEOUT_GPU_RESET_THRESHOLD in kernel_gsp.c of NVIDIA/open-gpu-kernel-modules).
var resetXIDs = []uint64{62, 64, 74, 95, 109, 110, 119, 120, 136, 143, 155, 156, 158}

// After is the condition after an XID of the whole GPU. An action that the driver already asks
// for stays.
func (c Condition) After(xid uint64) Condition {
	switch {
	case c.RecoveryAction != "":
	case xid == 48:
		c.RecoveryAction = "drain-and-reset"
	case slices.Contains(resetXIDs, xid):
		c.RecoveryAction = "gpu-reset"
	}
	return c
}
