package fakegpu

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/condition"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/products"
)

// Condition is what the driver says about a GPU's health, in words.
type Condition = condition.Condition

// RecoveryActions are the words for what a driver can ask for.
func RecoveryActions() []string { return condition.RecoveryActions }

// recoveryActionBranch is the first driver that has field 230 and its event. Older ones
// have fields 226 and 227 only.
const recoveryActionBranch = 570

// linkedSince has the XIDs that change the recovery action only from some driver on (Xid catalog,
// column "Xid 154 linkage").
var linkedSince = map[uint64]int{109: 570, 143: 575}

func (v gpuView) hasRecoveryAction() bool {
	return fakeroot.Branch(v.state.DriverVersion) >= recoveryActionBranch
}

// remapsRows says whether the GPU remaps rows of its memory, as those since Ampere do.
// Older ones retire pages.
func (v gpuView) remapsRows() bool {
	return v.product.Architecture != "Turing" && v.product.Architecture != "Volta"
}

// hasFabric says whether the GPU is registered with a fabric.
func (v gpuView) hasFabric() bool {
	return v.product.NVLink.Topology == products.TopologySwitch && v.hasGPM()
}

// UpdateCondition changes what the driver says about a GPU's health. Every process that waits
// for a change of the recovery action wakes.
func (m *Machine) UpdateCondition(id string, change func(*Condition)) error {
	return m.changeGPU(id, func(v gpuView) error {
		c := v.Condition
		change(&c)
		c, err := c.Normal()
		switch {
		case err != nil:
			return inputErrorf("%s", err)
		case c.Fabric != "" && !v.hasFabric():
			return inputErrorf("GPU %s has no NVSwitch fabric", v.uuid)
		case !v.remapsRows() && (c.MemoryRepair == condition.Failed || c.UnitRepairPending):
			return inputErrorf("GPU %s has no such repair: it is older than Ampere", v.uuid)
		}
		v.become(c)
		return nil
	})
}

// become gives the GPU another condition.
func (v gpuView) become(c Condition) {
	if c.Action() != v.Condition.Action() && v.hasRecoveryAction() {
		v.state.addEvent(v.uuid, nvml.EventTypeGpuRecoveryAction, 0)
	}
	v.Condition = c
}

func truth(yes bool) uint32 {
	if yes {
		return 1
	}
	return 0
}

func (v gpuView) GetRemappedRows() (correctable, uncorrectable int, pending, failed bool, ret nvml.Return) {
	if !v.remapsRows() || len(v.Instances) > 0 {
		return 0, 0, false, false, nvml.ERROR_NOT_SUPPORTED
	}
	return 0, 0, v.Condition.MemoryRepair == condition.Pending, v.Condition.MemoryRepair == condition.Failed, nvml.SUCCESS
}

func (v gpuView) GetRetiredPagesPendingStatus() (nvml.EnableState, nvml.Return) {
	if v.remapsRows() {
		return nvml.FEATURE_DISABLED, nvml.ERROR_NOT_SUPPORTED
	}
	return nvml.EnableState(truth(v.Condition.MemoryRepair != "")), nvml.SUCCESS
}

func (v gpuView) GetRepairStatus() (nvml.RepairStatus, nvml.Return) {
	if !v.remapsRows() {
		return nvml.RepairStatus{}, nvml.ERROR_NOT_SUPPORTED
	}
	return nvml.RepairStatus{BTpcRepairPending: truth(v.Condition.UnitRepairPending)}, nvml.SUCCESS
}

// GetUnrepairableMemoryFlag_v1 is for Hopper and newer, as GPM is.
func (v gpuView) GetUnrepairableMemoryFlag_v1() (nvml.UnrepairableMemoryStatus_v1, nvml.Return) {
	if !v.hasGPM() {
		return nvml.UnrepairableMemoryStatus_v1{}, nvml.ERROR_NOT_SUPPORTED
	}
	return nvml.UnrepairableMemoryStatus_v1{BUnrepairableMemory: truth(v.Condition.MemoryRepair == condition.Failed)}, nvml.SUCCESS
}
