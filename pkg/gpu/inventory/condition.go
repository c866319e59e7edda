//go:build linux && cgo

package inventory

import (
	"encoding/binary"
	"fmt"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/uuid"

	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

// condition reads what the driver says of the GPU's health.
func (g *gpuReading) condition() {
	c := &g.gpu.Condition
	if g.pass.symbols.Has("nvmlDeviceGetSerial") {
		if serial, ret := g.dev.GetSerial(); g.ok("serial number", ret) {
			c.Serial = serial
		}
	}
	g.recovery()
	g.repairs()
	g.fabric()
	g.drainState()
}

// drainState keeps the last answer if the call fails, so that an error changes nothing.
func (g *gpuReading) drainState() {
	g.gpu.Condition.Drained = g.pass.known[g.gpu.PCIBusID].Condition.Drained
	if g.pci == nil || g.hangs || g.pass.forMetrics || !g.pass.symbols.Has("nvmlDeviceQueryDrainState") {
		return
	}
	if state, ret := g.pass.lib.DeviceQueryDrainState(g.pci); ret == nvml.SUCCESS {
		g.gpu.Condition.Drained = state == nvml.FEATURE_ENABLED
	}
}

// repairs reads what waits for a repair, or cannot have one. Several calls each know a part of that,
// so a "no" counts only if none of them failed, and one told about the memory's rows or pages: those
// are not told while there are partitions (nvmlDeviceGetRemappedRows).
func (g *gpuReading) repairs() {
	c := &g.gpu.Condition
	memory, complete := false, true
	ok := func(property string, ret nvml.Return) bool {
		complete = complete && !failedThisTime(ret)
		return g.ok(property, ret)
	}
	if g.pass.symbols.Has("nvmlDeviceGetRemappedRows") {
		if _, _, pending, failed, ret := g.dev.GetRemappedRows(); ok("remapped rows", ret) {
			memory, c.RepairPending, c.RepairFailed = true, &pending, &failed
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetRetiredPagesPendingStatus") {
		if pending, ret := g.dev.GetRetiredPagesPendingStatus(); ok("retired pages", ret) {
			memory, c.RepairPending = true, either(c.RepairPending, pending == nvml.FEATURE_ENABLED)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetRepairStatus") {
		if status, ret := g.dev.GetRepairStatus(); ok("repair status", ret) {
			c.RepairPending = either(c.RepairPending, status.BChannelRepairPending != 0 || status.BTpcRepairPending != 0)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetUnrepairableMemoryFlag_v1") {
		if status, ret := g.dev.GetUnrepairableMemoryFlag_v1(); ok("unrepairable memory", ret) {
			c.RepairFailed = either(c.RepairFailed, status.BUnrepairableMemory != 0)
		}
	}
	if !memory || !complete {
		c.RepairPending, c.RepairFailed = onlyYes(c.RepairPending), onlyYes(c.RepairFailed)
	}
}

// failedThisTime says whether a code is an error after which the same call may well succeed.
func failedThisTime(ret nvml.Return) bool {
	switch ret {
	case nvml.SUCCESS, nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_FUNCTION_NOT_FOUND, nvml.ERROR_INVALID_ARGUMENT,
		nvml.ERROR_NOT_FOUND, nvml.ERROR_NO_PERMISSION, nvml.ERROR_ARGUMENT_VERSION_MISMATCH, nvml.ERROR_DEPRECATED:
		return false
	}
	return true
}

func onlyYes(answer *bool) *bool {
	if answer != nil && *answer {
		return answer
	}
	return nil
}

// fabric reads how far the GPU's registration with the NVSwitch fabric has come.
func (g *gpuReading) fabric() {
	if g.pass.forMetrics {
		return
	}
	info, ret := nvmlquery.FabricInfo(g.pass.symbols, g.dev)
	if !g.ok("fabric", ret) || info.State == nvml.GPU_FABRIC_STATE_NOT_SUPPORTED {
		return
	}
	// The status counts only once the registration is complete.
	c, status, complete := &g.gpu.Condition, nvml.Return(info.Status), info.State == nvml.GPU_FABRIC_STATE_COMPLETED
	c.FabricFailed = complete && status != nvml.SUCCESS && status != nvml.ERROR_NOT_SUPPORTED
	c.FabricReady = new(complete && !c.FabricFailed)
	if cluster := uuid.UUID(info.ClusterUuid); complete && status == nvml.SUCCESS && cluster != uuid.Nil {
		c.FabricClique = fmt.Sprintf("%s.%d", cluster, info.CliqueId)
	}
}

// either adds an answer to what is known: one yes is enough.
func either(known *bool, answer bool) *bool {
	answer = answer || known != nil && *known
	return &answer
}

// recovery reads what the driver asks for. Each value has a code of its own: a driver has
// the newer field, the older ones or none.
func (g *gpuReading) recovery() {
	if !g.pass.symbols.Has("nvmlDeviceGetFieldValues") {
		return
	}
	values := []nvml.FieldValue{
		{FieldId: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION}, {FieldId: nvml.FI_DEV_RESET_STATUS}, {FieldId: nvml.FI_DEV_DRAIN_AND_RESET_STATUS},
	}
	if !g.ok("field values", g.dev.GetFieldValues(values)) {
		return
	}
	numbers := make([]*uint32, len(values))
	for i, v := range values {
		if g.ok("recovery action", nvml.Return(v.NvmlReturn)) {
			// The processors that NVIDIA's driver supports are little-endian, so this is right
			// for every numeric type.
			number := binary.LittleEndian.Uint32(v.Value[:])
			numbers[i] = &number
		}
	}
	if action := numbers[0]; action != nil {
		g.gpu.Condition.RecoveryAction = new(nvml.DeviceGpuRecoveryAction(*action))
	}
	if reset := numbers[1]; reset != nil {
		g.gpu.Condition.ResetRequired = new(*reset != 0)
	}
	if drain := numbers[2]; drain != nil {
		g.gpu.Condition.DrainAndReset = new(*drain != 0)
	}
}
