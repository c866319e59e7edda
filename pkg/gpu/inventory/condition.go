//go:build linux && cgo

package inventory

import (
	"encoding/binary"
	"fmt"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/uuid"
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
	if g.pass.symbols.Has("nvmlDeviceGetRemappedRows") {
		if _, _, pending, failed, ret := g.dev.GetRemappedRows(); g.ok("remapped rows", ret) {
			c.RepairPending, c.RepairFailed = either(c.RepairPending, pending), either(c.RepairFailed, failed)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetRetiredPagesPendingStatus") {
		if pending, ret := g.dev.GetRetiredPagesPendingStatus(); g.ok("retired pages", ret) {
			c.RepairPending = either(c.RepairPending, pending == nvml.FEATURE_ENABLED)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetRepairStatus") {
		if status, ret := g.dev.GetRepairStatus(); g.ok("repair status", ret) {
			c.RepairPending = either(c.RepairPending, status.BChannelRepairPending != 0 || status.BTpcRepairPending != 0)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetUnrepairableMemoryFlag_v1") {
		if status, ret := g.dev.GetUnrepairableMemoryFlag_v1(); g.ok("unrepairable memory", ret) {
			c.RepairFailed = either(c.RepairFailed, status.BUnrepairableMemory != 0)
		}
	}
	if g.pass.symbols.Has("nvmlDeviceGetGpuFabricInfo") {
		if info, ret := g.dev.GetGpuFabricInfo(); g.ok("fabric", ret) && info.State != nvml.GPU_FABRIC_STATE_NOT_SUPPORTED {
			// The status counts only once the registration is complete.
			ready := info.State == nvml.GPU_FABRIC_STATE_COMPLETED && nvml.Return(info.Status) == nvml.SUCCESS
			c.FabricReady = &ready
			if cluster := uuid.UUID(info.ClusterUuid); ready && cluster != uuid.Nil {
				c.FabricClique = fmt.Sprintf("%s.%d", cluster, info.CliqueId)
			}
		}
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
