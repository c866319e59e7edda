// Code generated from NVML's header. DO NOT EDIT.

//go:build linux && cgo

package nvmlcalls

import (
	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func (h device) ClearAccountingPids() (ret nvml.Return) {
	defer h.end(h.begin("ClearAccountingPids"), &ret)
	return h.Device.ClearAccountingPids()
}

func (h device) ClearCpuAffinity() (ret nvml.Return) {
	defer h.end(h.begin("ClearCpuAffinity"), &ret)
	return h.Device.ClearCpuAffinity()
}

func (h device) ClearEccErrorCounts(a0 nvml.EccCounterType) (ret nvml.Return) {
	defer h.end(h.begin("ClearEccErrorCounts"), &ret)
	return h.Device.ClearEccErrorCounts(a0)
}

func (h device) ClearFieldValues(a0 []nvml.FieldValue) (ret nvml.Return) {
	defer h.end(h.begin("ClearFieldValues"), &ret)
	return h.Device.ClearFieldValues(a0)
}

func (h device) CreateGpuInstance(a0 *nvml.GpuInstanceProfileInfo) (r0 nvml.GpuInstance, ret nvml.Return) {
	defer h.end(h.begin("CreateGpuInstance"), &ret)
	r0, ret = h.Device.CreateGpuInstance(a0)
	return h.wrapGpuInstance(r0), ret
}

func (h device) CreateGpuInstanceWithPlacement(a0 *nvml.GpuInstanceProfileInfo, a1 *nvml.GpuInstancePlacement) (r0 nvml.GpuInstance, ret nvml.Return) {
	defer h.end(h.begin("CreateGpuInstanceWithPlacement"), &ret)
	r0, ret = h.Device.CreateGpuInstanceWithPlacement(a0, a1)
	return h.wrapGpuInstance(r0), ret
}

func (h device) FreezeNvLinkUtilizationCounter(a0 int, a1 int, a2 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("FreezeNvLinkUtilizationCounter"), &ret)
	return h.Device.FreezeNvLinkUtilizationCounter(a0, a1, a2)
}

func (h device) GetAPIRestriction(a0 nvml.RestrictedAPI) (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetAPIRestriction", func() (ret nvml.Return) { v0, ret = h.Device.GetAPIRestriction(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAccountingBufferSize() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetAccountingBufferSize", func() (ret nvml.Return) { v0, ret = h.Device.GetAccountingBufferSize(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAccountingMode() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetAccountingMode", func() (ret nvml.Return) { v0, ret = h.Device.GetAccountingMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAccountingPids() (r0 []int, ret nvml.Return) {
	var v0 []int
	code := h.read("GetAccountingPids", func() (ret nvml.Return) { v0, ret = h.Device.GetAccountingPids(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAccountingStats(a0 uint32) (r0 nvml.AccountingStats, ret nvml.Return) {
	var v0 nvml.AccountingStats
	code := h.read("GetAccountingStats", func() (ret nvml.Return) { v0, ret = h.Device.GetAccountingStats(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAccountingStats_v2(a0 uint32) (r0 nvml.AccountingStats_v2, ret nvml.Return) {
	var v0 nvml.AccountingStats_v2
	code := h.read("GetAccountingStats_v2", func() (ret nvml.Return) { v0, ret = h.Device.GetAccountingStats_v2(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAdaptiveClockInfoStatus() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetAdaptiveClockInfoStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetAdaptiveClockInfoStatus(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAdaptiveTgpModeInfo_v1() (r0 nvml.AdaptiveTgpModeInfo_v1, ret nvml.Return) {
	var v0 nvml.AdaptiveTgpModeInfo_v1
	code := h.read("GetAdaptiveTgpModeInfo_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetAdaptiveTgpModeInfo_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAddressingMode() (r0 nvml.DeviceAddressingMode, ret nvml.Return) {
	var v0 nvml.DeviceAddressingMode
	code := h.read("GetAddressingMode", func() (ret nvml.Return) { v0, ret = h.Device.GetAddressingMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetApplicationsClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetApplicationsClock", func() (ret nvml.Return) { v0, ret = h.Device.GetApplicationsClock(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetArchitecture() (r0 nvml.DeviceArchitecture, ret nvml.Return) {
	var v0 nvml.DeviceArchitecture
	code := h.read("GetArchitecture", func() (ret nvml.Return) { v0, ret = h.Device.GetArchitecture(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAttributes() (r0 nvml.DeviceAttributes, ret nvml.Return) {
	var v0 nvml.DeviceAttributes
	code := h.read("GetAttributes", func() (ret nvml.Return) { v0, ret = h.Device.GetAttributes(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetAutoBoostedClocksEnabled() (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	var v1 nvml.EnableState
	code := h.read("GetAutoBoostedClocksEnabled", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetAutoBoostedClocksEnabled(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetBAR1MemoryInfo() (r0 nvml.BAR1Memory, ret nvml.Return) {
	var v0 nvml.BAR1Memory
	code := h.read("GetBAR1MemoryInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetBAR1MemoryInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBBXTimeData_v1() (r0 nvml.BBXTimeData_v1, ret nvml.Return) {
	var v0 nvml.BBXTimeData_v1
	code := h.read("GetBBXTimeData_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetBBXTimeData_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBankRemapperStatus_v1() (r0 nvml.EccBankRemapperStatus_v1, ret nvml.Return) {
	var v0 nvml.EccBankRemapperStatus_v1
	code := h.read("GetBankRemapperStatus_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetBankRemapperStatus_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBoardId() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetBoardId", func() (ret nvml.Return) { v0, ret = h.Device.GetBoardId(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBoardPartNumber() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetBoardPartNumber", func() (ret nvml.Return) { v0, ret = h.Device.GetBoardPartNumber(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBrand() (r0 nvml.BrandType, ret nvml.Return) {
	var v0 nvml.BrandType
	code := h.read("GetBrand", func() (ret nvml.Return) { v0, ret = h.Device.GetBrand(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBridgeChipInfo() (r0 nvml.BridgeChipHierarchy, ret nvml.Return) {
	var v0 nvml.BridgeChipHierarchy
	code := h.read("GetBridgeChipInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetBridgeChipInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetBusType() (r0 nvml.BusType, ret nvml.Return) {
	var v0 nvml.BusType
	code := h.read("GetBusType", func() (ret nvml.Return) { v0, ret = h.Device.GetBusType(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCapabilities() (r0 nvml.DeviceCapabilities, ret nvml.Return) {
	var v0 nvml.DeviceCapabilities
	code := h.read("GetCapabilities", func() (ret nvml.Return) { v0, ret = h.Device.GetCapabilities(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetClkMonStatus() (r0 nvml.ClkMonStatus, ret nvml.Return) {
	var v0 nvml.ClkMonStatus
	code := h.read("GetClkMonStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetClkMonStatus(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetClock(a0 nvml.ClockType, a1 nvml.ClockId) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetClock", func() (ret nvml.Return) { v0, ret = h.Device.GetClock(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetClockInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetClockInfo(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetClockOffsets() (r0 nvml.ClockOffset, ret nvml.Return) {
	var v0 nvml.ClockOffset
	code := h.read("GetClockOffsets", func() (ret nvml.Return) { v0, ret = h.Device.GetClockOffsets(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetComputeInstanceId() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetComputeInstanceId", func() (ret nvml.Return) { v0, ret = h.Device.GetComputeInstanceId(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetComputeMode() (r0 nvml.ComputeMode, ret nvml.Return) {
	var v0 nvml.ComputeMode
	code := h.read("GetComputeMode", func() (ret nvml.Return) { v0, ret = h.Device.GetComputeMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	var v0 []nvml.ProcessInfo
	code := h.read("GetComputeRunningProcesses", func() (ret nvml.Return) { v0, ret = h.Device.GetComputeRunningProcesses(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetConfComputeGpuAttestationReport(a0 *nvml.ConfComputeGpuAttestationReport) (ret nvml.Return) {
	defer h.end(h.begin("GetConfComputeGpuAttestationReport"), &ret)
	return h.Device.GetConfComputeGpuAttestationReport(a0)
}

func (h device) GetConfComputeGpuCertificate() (r0 nvml.ConfComputeGpuCertificate, ret nvml.Return) {
	var v0 nvml.ConfComputeGpuCertificate
	code := h.read("GetConfComputeGpuCertificate", func() (ret nvml.Return) { v0, ret = h.Device.GetConfComputeGpuCertificate(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetConfComputeMemSizeInfo() (r0 nvml.ConfComputeMemSizeInfo, ret nvml.Return) {
	var v0 nvml.ConfComputeMemSizeInfo
	code := h.read("GetConfComputeMemSizeInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetConfComputeMemSizeInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetConfComputeProtectedMemoryUsage() (r0 nvml.Memory, ret nvml.Return) {
	var v0 nvml.Memory
	code := h.read("GetConfComputeProtectedMemoryUsage", func() (ret nvml.Return) { v0, ret = h.Device.GetConfComputeProtectedMemoryUsage(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCoolerInfo() (r0 nvml.CoolerInfo, ret nvml.Return) {
	var v0 nvml.CoolerInfo
	code := h.read("GetCoolerInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetCoolerInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCpuAffinity(a0 int) (r0 []uint, ret nvml.Return) {
	var v0 []uint
	code := h.read("GetCpuAffinity", func() (ret nvml.Return) { v0, ret = h.Device.GetCpuAffinity(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCpuAffinityWithinScope(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	var v0 []uint
	code := h.read("GetCpuAffinityWithinScope", func() (ret nvml.Return) { v0, ret = h.Device.GetCpuAffinityWithinScope(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCudaComputeCapability() (r0 int, r1 int, ret nvml.Return) {
	var v0 int
	var v1 int
	code := h.read("GetCudaComputeCapability", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetCudaComputeCapability(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetCurrPcieLinkGeneration() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetCurrPcieLinkGeneration", func() (ret nvml.Return) { v0, ret = h.Device.GetCurrPcieLinkGeneration(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCurrPcieLinkWidth() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetCurrPcieLinkWidth", func() (ret nvml.Return) { v0, ret = h.Device.GetCurrPcieLinkWidth(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCurrentClockFreqs() (r0 nvml.DeviceCurrentClockFreqs, ret nvml.Return) {
	var v0 nvml.DeviceCurrentClockFreqs
	code := h.read("GetCurrentClockFreqs", func() (ret nvml.Return) { v0, ret = h.Device.GetCurrentClockFreqs(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCurrentClocksEventReasons() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetCurrentClocksEventReasons", func() (ret nvml.Return) { v0, ret = h.Device.GetCurrentClocksEventReasons(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetCurrentClocksThrottleReasons() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetCurrentClocksThrottleReasons", func() (ret nvml.Return) { v0, ret = h.Device.GetCurrentClocksThrottleReasons(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDecoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetDecoderUtilization", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetDecoderUtilization(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetDefaultApplicationsClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetDefaultApplicationsClock", func() (ret nvml.Return) { v0, ret = h.Device.GetDefaultApplicationsClock(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDefaultEccMode() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetDefaultEccMode", func() (ret nvml.Return) { v0, ret = h.Device.GetDefaultEccMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDetailedEccErrors(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType) (r0 nvml.EccErrorCounts, ret nvml.Return) {
	var v0 nvml.EccErrorCounts
	code := h.read("GetDetailedEccErrors", func() (ret nvml.Return) { v0, ret = h.Device.GetDetailedEccErrors(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDeviceHandleFromMigDeviceHandle() (r0 nvml.Device, ret nvml.Return) {
	var v0 nvml.Device
	code := h.read("GetDeviceHandleFromMigDeviceHandle", func() (ret nvml.Return) { v0, ret = h.Device.GetDeviceHandleFromMigDeviceHandle(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	return h.wrapDevice(r0), ret
}

func (h device) GetDisplayActive() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetDisplayActive", func() (ret nvml.Return) { v0, ret = h.Device.GetDisplayActive(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDisplayMode() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetDisplayMode", func() (ret nvml.Return) { v0, ret = h.Device.GetDisplayMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetDramEncryptionMode() (r0 nvml.DramEncryptionInfo, r1 nvml.DramEncryptionInfo, ret nvml.Return) {
	var v0 nvml.DramEncryptionInfo
	var v1 nvml.DramEncryptionInfo
	code := h.read("GetDramEncryptionMode", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetDramEncryptionMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetDriverModel() (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	var v0 nvml.DriverModel
	var v1 nvml.DriverModel
	code := h.read("GetDriverModel", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetDriverModel(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetDriverModel_v2() (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	var v0 nvml.DriverModel
	var v1 nvml.DriverModel
	code := h.read("GetDriverModel_v2", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetDriverModel_v2(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetDynamicPstatesInfo() (r0 nvml.GpuDynamicPstatesInfo, ret nvml.Return) {
	var v0 nvml.GpuDynamicPstatesInfo
	code := h.read("GetDynamicPstatesInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetDynamicPstatesInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetEccMode() (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	var v1 nvml.EnableState
	code := h.read("GetEccMode", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetEccMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetEncoderCapacity(a0 nvml.EncoderType) (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetEncoderCapacity", func() (ret nvml.Return) { v0, ret = h.Device.GetEncoderCapacity(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetEncoderSessions() (r0 []nvml.EncoderSessionInfo, ret nvml.Return) {
	var v0 []nvml.EncoderSessionInfo
	code := h.read("GetEncoderSessions", func() (ret nvml.Return) { v0, ret = h.Device.GetEncoderSessions(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetEncoderStats() (r0 int, r1 uint32, r2 uint32, ret nvml.Return) {
	var v0 int
	var v1 uint32
	var v2 uint32
	code := h.read("GetEncoderStats", func() (ret nvml.Return) { v0, v1, v2, ret = h.Device.GetEncoderStats(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, r2, code
	}
	return v0, v1, v2, code
}

func (h device) GetEncoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetEncoderUtilization", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetEncoderUtilization(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetEnforcedPowerLimit() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetEnforcedPowerLimit", func() (ret nvml.Return) { v0, ret = h.Device.GetEnforcedPowerLimit(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFBCSessions() (r0 []nvml.FBCSessionInfo, ret nvml.Return) {
	var v0 []nvml.FBCSessionInfo
	code := h.read("GetFBCSessions", func() (ret nvml.Return) { v0, ret = h.Device.GetFBCSessions(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFBCStats() (r0 nvml.FBCStats, ret nvml.Return) {
	var v0 nvml.FBCStats
	code := h.read("GetFBCStats", func() (ret nvml.Return) { v0, ret = h.Device.GetFBCStats(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFanControlPolicy_v2(a0 int) (r0 nvml.FanControlPolicy, ret nvml.Return) {
	var v0 nvml.FanControlPolicy
	code := h.read("GetFanControlPolicy_v2", func() (ret nvml.Return) { v0, ret = h.Device.GetFanControlPolicy_v2(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFanSpeed() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetFanSpeed", func() (ret nvml.Return) { v0, ret = h.Device.GetFanSpeed(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFanSpeedRPM() (r0 nvml.FanSpeedInfo, ret nvml.Return) {
	var v0 nvml.FanSpeedInfo
	code := h.read("GetFanSpeedRPM", func() (ret nvml.Return) { v0, ret = h.Device.GetFanSpeedRPM(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetFanSpeed_v2(a0 int) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetFanSpeed_v2", func() (ret nvml.Return) { v0, ret = h.Device.GetFanSpeed_v2(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpcClkMinMaxVfOffset() (r0 int, r1 int, ret nvml.Return) {
	var v0 int
	var v1 int
	code := h.read("GetGpcClkMinMaxVfOffset", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetGpcClkMinMaxVfOffset(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetGpcClkVfOffset() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetGpcClkVfOffset", func() (ret nvml.Return) { v0, ret = h.Device.GetGpcClkVfOffset(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuFabricInfo() (r0 nvml.GpuFabricInfo, ret nvml.Return) {
	var v0 nvml.GpuFabricInfo
	code := h.read("GetGpuFabricInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuFabricInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuFabricInfo_v4() (r0 nvml.GpuFabricInfo_v4, ret nvml.Return) {
	var v0 nvml.GpuFabricInfo_v4
	code := h.read("GetGpuFabricInfo_v4", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuFabricInfo_v4(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuFabricInfo_v5() (r0 nvml.GpuFabricInfo_v5, ret nvml.Return) {
	var v0 nvml.GpuFabricInfo_v5
	code := h.read("GetGpuFabricInfo_v5", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuFabricInfo_v5(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuInstanceById(a0 int) (r0 nvml.GpuInstance, ret nvml.Return) {
	var v0 nvml.GpuInstance
	code := h.read("GetGpuInstanceById", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstanceById(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	return h.wrapGpuInstance(r0), ret
}

func (h device) GetGpuInstanceId() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetGpuInstanceId", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstanceId(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuInstancePossiblePlacements(a0 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstancePlacement, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 []nvml.GpuInstancePlacement
	code := h.read("GetGpuInstancePossiblePlacements", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstancePossiblePlacements(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuInstanceProfileInfo(a0 int) (r0 nvml.GpuInstanceProfileInfo, ret nvml.Return) {
	var v0 nvml.GpuInstanceProfileInfo
	code := h.read("GetGpuInstanceProfileInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstanceProfileInfo(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuInstanceRemainingCapacity(a0 *nvml.GpuInstanceProfileInfo) (r0 int, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 int
	code := h.read("GetGpuInstanceRemainingCapacity", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstanceRemainingCapacity(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuInstances(a0 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstance, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 []nvml.GpuInstance
	code := h.read("GetGpuInstances", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuInstances(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	for i := range r0 {
		r0[i] = h.wrapGpuInstance(r0[i])
	}
	return r0, ret
}

func (h device) GetGpuMaxPcieLinkGeneration() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetGpuMaxPcieLinkGeneration", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuMaxPcieLinkGeneration(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGpuOperationMode() (r0 nvml.GpuOperationMode, r1 nvml.GpuOperationMode, ret nvml.Return) {
	var v0 nvml.GpuOperationMode
	var v1 nvml.GpuOperationMode
	code := h.read("GetGpuOperationMode", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetGpuOperationMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetGpuUptime_v1() (r0 nvml.GpuUptime_v1, ret nvml.Return) {
	var v0 nvml.GpuUptime_v1
	code := h.read("GetGpuUptime_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetGpuUptime_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGraphicsRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	var v0 []nvml.ProcessInfo
	code := h.read("GetGraphicsRunningProcesses", func() (ret nvml.Return) { v0, ret = h.Device.GetGraphicsRunningProcesses(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGridLicensableFeatures() (r0 nvml.GridLicensableFeatures, ret nvml.Return) {
	var v0 nvml.GridLicensableFeatures
	code := h.read("GetGridLicensableFeatures", func() (ret nvml.Return) { v0, ret = h.Device.GetGridLicensableFeatures(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetGspFirmwareMode() (r0 bool, r1 bool, ret nvml.Return) {
	var v0 bool
	var v1 bool
	code := h.read("GetGspFirmwareMode", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetGspFirmwareMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetGspFirmwareVersion() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetGspFirmwareVersion", func() (ret nvml.Return) { v0, ret = h.Device.GetGspFirmwareVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetHostname_v1() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetHostname_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetHostname_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetIndex() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetIndex", func() (ret nvml.Return) { v0, ret = h.Device.GetIndex(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetInforomConfigurationChecksum() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetInforomConfigurationChecksum", func() (ret nvml.Return) { v0, ret = h.Device.GetInforomConfigurationChecksum(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetInforomImageVersion() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetInforomImageVersion", func() (ret nvml.Return) { v0, ret = h.Device.GetInforomImageVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetInforomVersion(a0 nvml.InforomObject) (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetInforomVersion", func() (ret nvml.Return) { v0, ret = h.Device.GetInforomVersion(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetIrqNum() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetIrqNum", func() (ret nvml.Return) { v0, ret = h.Device.GetIrqNum(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetJpgUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetJpgUtilization", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetJpgUtilization(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetLastBBXFlushTime() (r0 uint64, r1 uint, ret nvml.Return) {
	var v0 uint64
	var v1 uint
	code := h.read("GetLastBBXFlushTime", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetLastBBXFlushTime(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetMPSComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	var v0 []nvml.ProcessInfo
	code := h.read("GetMPSComputeRunningProcesses", func() (ret nvml.Return) { v0, ret = h.Device.GetMPSComputeRunningProcesses(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMarginTemperature() (r0 nvml.MarginTemperature, ret nvml.Return) {
	var v0 nvml.MarginTemperature
	code := h.read("GetMarginTemperature", func() (ret nvml.Return) { v0, ret = h.Device.GetMarginTemperature(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMaxClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetMaxClockInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetMaxClockInfo(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMaxCustomerBoostClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetMaxCustomerBoostClock", func() (ret nvml.Return) { v0, ret = h.Device.GetMaxCustomerBoostClock(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMaxMigDeviceCount() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMaxMigDeviceCount", func() (ret nvml.Return) { v0, ret = h.Device.GetMaxMigDeviceCount(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMaxPcieLinkGeneration() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMaxPcieLinkGeneration", func() (ret nvml.Return) { v0, ret = h.Device.GetMaxPcieLinkGeneration(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMaxPcieLinkWidth() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMaxPcieLinkWidth", func() (ret nvml.Return) { v0, ret = h.Device.GetMaxPcieLinkWidth(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemClkMinMaxVfOffset() (r0 int, r1 int, ret nvml.Return) {
	var v0 int
	var v1 int
	code := h.read("GetMemClkMinMaxVfOffset", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetMemClkMinMaxVfOffset(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetMemClkVfOffset() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMemClkVfOffset", func() (ret nvml.Return) { v0, ret = h.Device.GetMemClkVfOffset(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryAffinity(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	var v0 []uint
	code := h.read("GetMemoryAffinity", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryAffinity(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryBusWidth() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetMemoryBusWidth", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryBusWidth(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryErrorCounter(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType, a2 nvml.MemoryLocation) (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetMemoryErrorCounter", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryErrorCounter(a0, a1, a2); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryInfo() (r0 nvml.Memory, ret nvml.Return) {
	var v0 nvml.Memory
	code := h.read("GetMemoryInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryInfo_v2() (r0 nvml.Memory_v2, ret nvml.Return) {
	var v0 nvml.Memory_v2
	code := h.read("GetMemoryInfo_v2", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryInfo_v2(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMemoryLimits_v1(a0 string) (r0 nvml.MemoryLimits_v1, ret nvml.Return) {
	var v0 nvml.MemoryLimits_v1
	code := h.read("GetMemoryLimits_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetMemoryLimits_v1(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMigDeviceHandleByIndex(a0 int) (r0 nvml.Device, ret nvml.Return) {
	var v0 nvml.Device
	code := h.read("GetMigDeviceHandleByIndex", func() (ret nvml.Return) { v0, ret = h.Device.GetMigDeviceHandleByIndex(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	return h.wrapDevice(r0), ret
}

func (h device) GetMigMode() (r0 int, r1 int, ret nvml.Return) {
	var v0 int
	var v1 int
	code := h.read("GetMigMode", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetMigMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetMinMaxClockOfPState(a0 nvml.ClockType, a1 nvml.Pstates) (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetMinMaxClockOfPState", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetMinMaxClockOfPState(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetMinMaxFanSpeed() (r0 int, r1 int, ret nvml.Return) {
	var v0 int
	var v1 int
	code := h.read("GetMinMaxFanSpeed", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetMinMaxFanSpeed(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetMinorNumber() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMinorNumber", func() (ret nvml.Return) { v0, ret = h.Device.GetMinorNumber(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetModuleId() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetModuleId", func() (ret nvml.Return) { v0, ret = h.Device.GetModuleId(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetMultiGpuBoard() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetMultiGpuBoard", func() (ret nvml.Return) { v0, ret = h.Device.GetMultiGpuBoard(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetName() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetName", func() (ret nvml.Return) { v0, ret = h.Device.GetName(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNumFans() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetNumFans", func() (ret nvml.Return) { v0, ret = h.Device.GetNumFans(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNumGpuCores() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetNumGpuCores", func() (ret nvml.Return) { v0, ret = h.Device.GetNumGpuCores(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNumaNodeId() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetNumaNodeId", func() (ret nvml.Return) { v0, ret = h.Device.GetNumaNodeId(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkCapability(a0 int, a1 nvml.NvLinkCapability) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetNvLinkCapability", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkCapability(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkErrorCounter(a0 int, a1 nvml.NvLinkErrorCounter) (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetNvLinkErrorCounter", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkErrorCounter(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkInfo_v3() (r0 nvml.NvLinkInfo_v3, ret nvml.Return) {
	var v0 nvml.NvLinkInfo_v3
	code := h.read("GetNvLinkInfo_v3", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkInfo_v3(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkRemoteDeviceType(a0 int) (r0 nvml.IntNvLinkDeviceType, ret nvml.Return) {
	var v0 nvml.IntNvLinkDeviceType
	code := h.read("GetNvLinkRemoteDeviceType", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkRemoteDeviceType(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkRemotePciInfo(a0 int) (r0 nvml.PciInfo, ret nvml.Return) {
	var v0 nvml.PciInfo
	code := h.read("GetNvLinkRemotePciInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkRemotePciInfo(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkState(a0 int) (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetNvLinkState", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkState(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkTelemetrySamples_v1(a0 nvml.NvlinkTelemetrySamples_v1) (r0 nvml.NvlinkTelemetrySamples_v1, ret nvml.Return) {
	var v0 nvml.NvlinkTelemetrySamples_v1
	code := h.read("GetNvLinkTelemetrySamples_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkTelemetrySamples_v1(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkUtilizationControl(a0 int, a1 int) (r0 nvml.NvLinkUtilizationControl, ret nvml.Return) {
	var v0 nvml.NvLinkUtilizationControl
	code := h.read("GetNvLinkUtilizationControl", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkUtilizationControl(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvLinkUtilizationCounter(a0 int, a1 int) (r0 uint64, r1 uint64, ret nvml.Return) {
	var v0 uint64
	var v1 uint64
	code := h.read("GetNvLinkUtilizationCounter", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetNvLinkUtilizationCounter(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetNvLinkVersion(a0 int) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetNvLinkVersion", func() (ret nvml.Return) { v0, ret = h.Device.GetNvLinkVersion(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvlinkBwMode() (r0 nvml.NvlinkGetBwMode, ret nvml.Return) {
	var v0 nvml.NvlinkGetBwMode
	code := h.read("GetNvlinkBwMode", func() (ret nvml.Return) { v0, ret = h.Device.GetNvlinkBwMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvlinkNvlePrivateInfo_v1() (r0 nvml.NvlinkNvlePrivateInfo_v1, ret nvml.Return) {
	var v0 nvml.NvlinkNvlePrivateInfo_v1
	code := h.read("GetNvlinkNvlePrivateInfo_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetNvlinkNvlePrivateInfo_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvlinkRemapTableInfo_v1() (r0 nvml.NvlinkGetRemapTableInfo_v1, ret nvml.Return) {
	var v0 nvml.NvlinkGetRemapTableInfo_v1
	code := h.read("GetNvlinkRemapTableInfo_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetNvlinkRemapTableInfo_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetNvlinkSupportedBwModes() (r0 nvml.NvlinkSupportedBwModes, ret nvml.Return) {
	var v0 nvml.NvlinkSupportedBwModes
	code := h.read("GetNvlinkSupportedBwModes", func() (ret nvml.Return) { v0, ret = h.Device.GetNvlinkSupportedBwModes(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetOfaUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetOfaUtilization", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetOfaUtilization(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetP2PStatus(a0 nvml.Device, a1 nvml.GpuP2PCapsIndex) (r0 nvml.GpuP2PStatus, ret nvml.Return) {
	var v0 nvml.GpuP2PStatus
	code := h.read("GetP2PStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetP2PStatus(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPciInfo() (r0 nvml.PciInfo, ret nvml.Return) {
	var v0 nvml.PciInfo
	code := h.read("GetPciInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetPciInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPciInfoExt() (r0 nvml.PciInfoExt, ret nvml.Return) {
	var v0 nvml.PciInfoExt
	code := h.read("GetPciInfoExt", func() (ret nvml.Return) { v0, ret = h.Device.GetPciInfoExt(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPcieLinkMaxSpeed() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetPcieLinkMaxSpeed", func() (ret nvml.Return) { v0, ret = h.Device.GetPcieLinkMaxSpeed(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPcieReplayCounter() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetPcieReplayCounter", func() (ret nvml.Return) { v0, ret = h.Device.GetPcieReplayCounter(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPcieSpeed() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetPcieSpeed", func() (ret nvml.Return) { v0, ret = h.Device.GetPcieSpeed(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPcieThroughput(a0 nvml.PcieUtilCounter) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetPcieThroughput", func() (ret nvml.Return) { v0, ret = h.Device.GetPcieThroughput(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPdi() (r0 nvml.Pdi, ret nvml.Return) {
	var v0 nvml.Pdi
	code := h.read("GetPdi", func() (ret nvml.Return) { v0, ret = h.Device.GetPdi(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPerformanceModes() (r0 nvml.DevicePerfModes, ret nvml.Return) {
	var v0 nvml.DevicePerfModes
	code := h.read("GetPerformanceModes", func() (ret nvml.Return) { v0, ret = h.Device.GetPerformanceModes(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPerformanceState() (r0 nvml.Pstates, ret nvml.Return) {
	var v0 nvml.Pstates
	code := h.read("GetPerformanceState", func() (ret nvml.Return) { v0, ret = h.Device.GetPerformanceState(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPersistenceMode() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetPersistenceMode", func() (ret nvml.Return) { v0, ret = h.Device.GetPersistenceMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPgpuMetadataString() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetPgpuMetadataString", func() (ret nvml.Return) { v0, ret = h.Device.GetPgpuMetadataString(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPlatformInfo() (r0 nvml.PlatformInfo, ret nvml.Return) {
	var v0 nvml.PlatformInfo
	code := h.read("GetPlatformInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetPlatformInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerManagementDefaultLimit() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetPowerManagementDefaultLimit", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerManagementDefaultLimit(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerManagementLimit() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetPowerManagementLimit", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerManagementLimit(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerManagementLimitConstraints() (r0 uint32, r1 uint32, ret nvml.Return) {
	var v0 uint32
	var v1 uint32
	code := h.read("GetPowerManagementLimitConstraints", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetPowerManagementLimitConstraints(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetPowerManagementMode() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetPowerManagementMode", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerManagementMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerMizerMode_v1() (r0 nvml.DevicePowerMizerModes_v1, ret nvml.Return) {
	var v0 nvml.DevicePowerMizerModes_v1
	code := h.read("GetPowerMizerMode_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerMizerMode_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerSource() (r0 nvml.PowerSource, ret nvml.Return) {
	var v0 nvml.PowerSource
	code := h.read("GetPowerSource", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerSource(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerState() (r0 nvml.Pstates, ret nvml.Return) {
	var v0 nvml.Pstates
	code := h.read("GetPowerState", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerState(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetPowerUsage() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetPowerUsage", func() (ret nvml.Return) { v0, ret = h.Device.GetPowerUsage(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetProcessesUtilizationInfo() (r0 nvml.ProcessesUtilizationInfo, ret nvml.Return) {
	var v0 nvml.ProcessesUtilizationInfo
	code := h.read("GetProcessesUtilizationInfo", func() (ret nvml.Return) { v0, ret = h.Device.GetProcessesUtilizationInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRemappedRows() (r0 int, r1 int, r2 bool, r3 bool, ret nvml.Return) {
	var v0 int
	var v1 int
	var v2 bool
	var v3 bool
	code := h.read("GetRemappedRows", func() (ret nvml.Return) { v0, v1, v2, v3, ret = h.Device.GetRemappedRows(); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, r2, r3, code
	}
	return v0, v1, v2, v3, code
}

func (h device) GetRemappedRows_v2() (r0 nvml.RemappedRowsInfo_v2, ret nvml.Return) {
	var v0 nvml.RemappedRowsInfo_v2
	code := h.read("GetRemappedRows_v2", func() (ret nvml.Return) { v0, ret = h.Device.GetRemappedRows_v2(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRepairStatus() (r0 nvml.RepairStatus, ret nvml.Return) {
	var v0 nvml.RepairStatus
	code := h.read("GetRepairStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetRepairStatus(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRetiredPages(a0 nvml.PageRetirementCause) (r0 []uint64, ret nvml.Return) {
	var v0 []uint64
	code := h.read("GetRetiredPages", func() (ret nvml.Return) { v0, ret = h.Device.GetRetiredPages(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRetiredPagesPendingStatus() (r0 nvml.EnableState, ret nvml.Return) {
	var v0 nvml.EnableState
	code := h.read("GetRetiredPagesPendingStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetRetiredPagesPendingStatus(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRetiredPages_v2(a0 nvml.PageRetirementCause) (r0 []uint64, r1 []uint64, ret nvml.Return) {
	var v0 []uint64
	var v1 []uint64
	code := h.read("GetRetiredPages_v2", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetRetiredPages_v2(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetRowRemapperHistogram() (r0 nvml.RowRemapperHistogramValues, ret nvml.Return) {
	var v0 nvml.RowRemapperHistogramValues
	code := h.read("GetRowRemapperHistogram", func() (ret nvml.Return) { v0, ret = h.Device.GetRowRemapperHistogram(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetRunningProcessDetailList() (r0 nvml.ProcessDetailList, ret nvml.Return) {
	var v0 nvml.ProcessDetailList
	code := h.read("GetRunningProcessDetailList", func() (ret nvml.Return) { v0, ret = h.Device.GetRunningProcessDetailList(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSamples(a0 nvml.SamplingType, a1 uint64) (r0 nvml.ValueType, r1 []nvml.Sample, ret nvml.Return) {
	var v0 nvml.ValueType
	var v1 []nvml.Sample
	code := h.read("GetSamples", func() (ret nvml.Return) { v0, v1, ret = h.Device.GetSamples(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, r1, code
	}
	return v0, v1, code
}

func (h device) GetSerial() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetSerial", func() (ret nvml.Return) { v0, ret = h.Device.GetSerial(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSramEccErrorStatus() (r0 nvml.EccSramErrorStatus, ret nvml.Return) {
	var v0 nvml.EccSramErrorStatus
	code := h.read("GetSramEccErrorStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetSramEccErrorStatus(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSramUniqueUncorrectedEccErrorCounts(a0 *nvml.EccSramUniqueUncorrectedErrorCounts) (ret nvml.Return) {
	defer h.end(h.begin("GetSramUniqueUncorrectedEccErrorCounts"), &ret)
	return h.Device.GetSramUniqueUncorrectedEccErrorCounts(a0)
}

func (h device) GetSupportedClocksEventReasons() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetSupportedClocksEventReasons", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedClocksEventReasons(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSupportedClocksThrottleReasons() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetSupportedClocksThrottleReasons", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedClocksThrottleReasons(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSupportedEventTypes() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetSupportedEventTypes", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedEventTypes(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSupportedGraphicsClocks(a0 int) (r0 []uint32, ret nvml.Return) {
	var v0 []uint32
	code := h.read("GetSupportedGraphicsClocks", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedGraphicsClocks(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSupportedMemoryClocks() (r0 []uint32, ret nvml.Return) {
	var v0 []uint32
	code := h.read("GetSupportedMemoryClocks", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedMemoryClocks(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetSupportedPerformanceStates() (r0 []nvml.Pstates, ret nvml.Return) {
	var v0 []nvml.Pstates
	code := h.read("GetSupportedPerformanceStates", func() (ret nvml.Return) { v0, ret = h.Device.GetSupportedPerformanceStates(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTargetFanSpeed(a0 int) (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetTargetFanSpeed", func() (ret nvml.Return) { v0, ret = h.Device.GetTargetFanSpeed(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTemperature(a0 nvml.TemperatureSensors) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetTemperature", func() (ret nvml.Return) { v0, ret = h.Device.GetTemperature(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTemperatureThreshold(a0 nvml.TemperatureThresholds) (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GetTemperatureThreshold", func() (ret nvml.Return) { v0, ret = h.Device.GetTemperatureThreshold(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetThermalSettings(a0 uint32) (r0 nvml.GpuThermalSettings, ret nvml.Return) {
	var v0 nvml.GpuThermalSettings
	code := h.read("GetThermalSettings", func() (ret nvml.Return) { v0, ret = h.Device.GetThermalSettings(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTopologyCommonAncestor(a0 nvml.Device) (r0 nvml.GpuTopologyLevel, ret nvml.Return) {
	var v0 nvml.GpuTopologyLevel
	code := h.read("GetTopologyCommonAncestor", func() (ret nvml.Return) { v0, ret = h.Device.GetTopologyCommonAncestor(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTopologyNearestGpus(a0 nvml.GpuTopologyLevel) (r0 []nvml.Device, ret nvml.Return) {
	var v0 []nvml.Device
	code := h.read("GetTopologyNearestGpus", func() (ret nvml.Return) { v0, ret = h.Device.GetTopologyNearestGpus(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	for i := range r0 {
		r0[i] = h.wrapDevice(r0[i])
	}
	return r0, ret
}

func (h device) GetTotalEccErrors(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType) (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetTotalEccErrors", func() (ret nvml.Return) { v0, ret = h.Device.GetTotalEccErrors(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetTotalEnergyConsumption() (r0 uint64, ret nvml.Return) {
	var v0 uint64
	code := h.read("GetTotalEnergyConsumption", func() (ret nvml.Return) { v0, ret = h.Device.GetTotalEnergyConsumption(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetUnrepairableMemoryFlag_v1() (r0 nvml.UnrepairableMemoryStatus_v1, ret nvml.Return) {
	var v0 nvml.UnrepairableMemoryStatus_v1
	code := h.read("GetUnrepairableMemoryFlag_v1", func() (ret nvml.Return) { v0, ret = h.Device.GetUnrepairableMemoryFlag_v1(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetUtilizationRates() (r0 nvml.Utilization, ret nvml.Return) {
	var v0 nvml.Utilization
	code := h.read("GetUtilizationRates", func() (ret nvml.Return) { v0, ret = h.Device.GetUtilizationRates(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetVbiosVersion() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("GetVbiosVersion", func() (ret nvml.Return) { v0, ret = h.Device.GetVbiosVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetViolationStatus(a0 nvml.PerfPolicyType) (r0 nvml.ViolationTime, ret nvml.Return) {
	var v0 nvml.ViolationTime
	code := h.read("GetViolationStatus", func() (ret nvml.Return) { v0, ret = h.Device.GetViolationStatus(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GetVirtualizationMode() (r0 nvml.GpuVirtualizationMode, ret nvml.Return) {
	var v0 nvml.GpuVirtualizationMode
	code := h.read("GetVirtualizationMode", func() (ret nvml.Return) { v0, ret = h.Device.GetVirtualizationMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GpmQueryDeviceSupport() (r0 nvml.GpmSupport, ret nvml.Return) {
	var v0 nvml.GpmSupport
	code := h.read("GpmQueryDeviceSupport", func() (ret nvml.Return) { v0, ret = h.Device.GpmQueryDeviceSupport(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GpmQueryIfStreamingEnabled() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("GpmQueryIfStreamingEnabled", func() (ret nvml.Return) { v0, ret = h.Device.GpmQueryIfStreamingEnabled(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) GpmSetStreamingEnabled(a0 uint32) (ret nvml.Return) {
	defer h.end(h.begin("GpmSetStreamingEnabled"), &ret)
	return h.Device.GpmSetStreamingEnabled(a0)
}

func (h device) IsMigDeviceHandle() (r0 bool, ret nvml.Return) {
	var v0 bool
	code := h.read("IsMigDeviceHandle", func() (ret nvml.Return) { v0, ret = h.Device.IsMigDeviceHandle(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h device) LockNvlinkRemapTable_v1(a0 *nvml.NvlinkLockRemapTable_v1) (ret nvml.Return) {
	defer h.end(h.begin("LockNvlinkRemapTable_v1"), &ret)
	return h.Device.LockNvlinkRemapTable_v1(a0)
}

func (h device) OnSameBoard(a0 nvml.Device) (r0 int, ret nvml.Return) {
	defer h.end(h.begin("OnSameBoard"), &ret)
	return h.Device.OnSameBoard(a0)
}

func (h device) PerfMetricsGetSamples_v1() (r0 nvml.PerfMetricsSamples_v1, ret nvml.Return) {
	defer h.end(h.begin("PerfMetricsGetSamples_v1"), &ret)
	return h.Device.PerfMetricsGetSamples_v1()
}

func (h device) PowerSmoothingActivatePresetProfile(a0 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	defer h.end(h.begin("PowerSmoothingActivatePresetProfile"), &ret)
	return h.Device.PowerSmoothingActivatePresetProfile(a0)
}

func (h device) PowerSmoothingSetState(a0 *nvml.PowerSmoothingState) (ret nvml.Return) {
	defer h.end(h.begin("PowerSmoothingSetState"), &ret)
	return h.Device.PowerSmoothingSetState(a0)
}

func (h device) PowerSmoothingUpdatePresetProfileParam(a0 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	defer h.end(h.begin("PowerSmoothingUpdatePresetProfileParam"), &ret)
	return h.Device.PowerSmoothingUpdatePresetProfileParam(a0)
}

func (h device) ReadPRMCounters_v1(a0 []nvml.PRMCounterId, a1 int) (r0 []nvml.PRMCounter_v1, ret nvml.Return) {
	defer h.end(h.begin("ReadPRMCounters_v1"), &ret)
	return h.Device.ReadPRMCounters_v1(a0, a1)
}

func (h device) ReadWritePRM_v1(a0 *nvml.PRMTLV_v1) (ret nvml.Return) {
	defer h.end(h.begin("ReadWritePRM_v1"), &ret)
	return h.Device.ReadWritePRM_v1(a0)
}

func (h device) ResetApplicationsClocks() (ret nvml.Return) {
	defer h.end(h.begin("ResetApplicationsClocks"), &ret)
	return h.Device.ResetApplicationsClocks()
}

func (h device) ResetGpuLockedClocks() (ret nvml.Return) {
	defer h.end(h.begin("ResetGpuLockedClocks"), &ret)
	return h.Device.ResetGpuLockedClocks()
}

func (h device) ResetMemoryLockedClocks() (ret nvml.Return) {
	defer h.end(h.begin("ResetMemoryLockedClocks"), &ret)
	return h.Device.ResetMemoryLockedClocks()
}

func (h device) ResetNvLinkErrorCounters(a0 int) (ret nvml.Return) {
	defer h.end(h.begin("ResetNvLinkErrorCounters"), &ret)
	return h.Device.ResetNvLinkErrorCounters(a0)
}

func (h device) ResetNvLinkUtilizationCounter(a0 int, a1 int) (ret nvml.Return) {
	defer h.end(h.begin("ResetNvLinkUtilizationCounter"), &ret)
	return h.Device.ResetNvLinkUtilizationCounter(a0, a1)
}

func (h device) SetAPIRestriction(a0 nvml.RestrictedAPI, a1 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetAPIRestriction"), &ret)
	return h.Device.SetAPIRestriction(a0, a1)
}

func (h device) SetAccountingMode(a0 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetAccountingMode"), &ret)
	return h.Device.SetAccountingMode(a0)
}

func (h device) SetAdaptiveTgpMode_v1(a0 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetAdaptiveTgpMode_v1"), &ret)
	return h.Device.SetAdaptiveTgpMode_v1(a0)
}

func (h device) SetApplicationsClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetApplicationsClocks"), &ret)
	return h.Device.SetApplicationsClocks(a0, a1)
}

func (h device) SetAutoBoostedClocksEnabled(a0 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetAutoBoostedClocksEnabled"), &ret)
	return h.Device.SetAutoBoostedClocksEnabled(a0)
}

func (h device) SetClockOffsets(a0 nvml.ClockOffset) (ret nvml.Return) {
	defer h.end(h.begin("SetClockOffsets"), &ret)
	return h.Device.SetClockOffsets(a0)
}

func (h device) SetComputeMode(a0 nvml.ComputeMode) (ret nvml.Return) {
	defer h.end(h.begin("SetComputeMode"), &ret)
	return h.Device.SetComputeMode(a0)
}

func (h device) SetConfComputeUnprotectedMemSize(a0 uint64) (ret nvml.Return) {
	defer h.end(h.begin("SetConfComputeUnprotectedMemSize"), &ret)
	return h.Device.SetConfComputeUnprotectedMemSize(a0)
}

func (h device) SetCpuAffinity() (ret nvml.Return) {
	defer h.end(h.begin("SetCpuAffinity"), &ret)
	return h.Device.SetCpuAffinity()
}

func (h device) SetDefaultAutoBoostedClocksEnabled(a0 nvml.EnableState, a1 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetDefaultAutoBoostedClocksEnabled"), &ret)
	return h.Device.SetDefaultAutoBoostedClocksEnabled(a0, a1)
}

func (h device) SetDefaultFanSpeed_v2(a0 int) (ret nvml.Return) {
	defer h.end(h.begin("SetDefaultFanSpeed_v2"), &ret)
	return h.Device.SetDefaultFanSpeed_v2(a0)
}

func (h device) SetDramEncryptionMode(a0 *nvml.DramEncryptionInfo) (ret nvml.Return) {
	defer h.end(h.begin("SetDramEncryptionMode"), &ret)
	return h.Device.SetDramEncryptionMode(a0)
}

func (h device) SetDriverModel(a0 nvml.DriverModel, a1 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetDriverModel"), &ret)
	return h.Device.SetDriverModel(a0, a1)
}

func (h device) SetEccMode(a0 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetEccMode"), &ret)
	return h.Device.SetEccMode(a0)
}

func (h device) SetFanControlPolicy(a0 int, a1 nvml.FanControlPolicy) (ret nvml.Return) {
	defer h.end(h.begin("SetFanControlPolicy"), &ret)
	return h.Device.SetFanControlPolicy(a0, a1)
}

func (h device) SetFanSpeed_v2(a0 int, a1 int) (ret nvml.Return) {
	defer h.end(h.begin("SetFanSpeed_v2"), &ret)
	return h.Device.SetFanSpeed_v2(a0, a1)
}

func (h device) SetGpcClkVfOffset(a0 int) (ret nvml.Return) {
	defer h.end(h.begin("SetGpcClkVfOffset"), &ret)
	return h.Device.SetGpcClkVfOffset(a0)
}

func (h device) SetGpuLockedClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetGpuLockedClocks"), &ret)
	return h.Device.SetGpuLockedClocks(a0, a1)
}

func (h device) SetGpuOperationMode(a0 nvml.GpuOperationMode) (ret nvml.Return) {
	defer h.end(h.begin("SetGpuOperationMode"), &ret)
	return h.Device.SetGpuOperationMode(a0)
}

func (h device) SetHostname_v1(a0 string) (ret nvml.Return) {
	defer h.end(h.begin("SetHostname_v1"), &ret)
	return h.Device.SetHostname_v1(a0)
}

func (h device) SetMemClkVfOffset(a0 int) (ret nvml.Return) {
	defer h.end(h.begin("SetMemClkVfOffset"), &ret)
	return h.Device.SetMemClkVfOffset(a0)
}

func (h device) SetMemoryLimits_v1(a0 string, a1 uint64, a2 uint64) (ret nvml.Return) {
	defer h.end(h.begin("SetMemoryLimits_v1"), &ret)
	return h.Device.SetMemoryLimits_v1(a0, a1, a2)
}

func (h device) SetMemoryLockedClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetMemoryLockedClocks"), &ret)
	return h.Device.SetMemoryLockedClocks(a0, a1)
}

func (h device) SetMigMode(a0 int) (r0 nvml.Return, ret nvml.Return) {
	defer h.end(h.begin("SetMigMode"), &ret)
	return h.Device.SetMigMode(a0)
}

func (h device) SetNvLinkDeviceLowPowerThreshold(a0 *nvml.NvLinkPowerThres) (ret nvml.Return) {
	defer h.end(h.begin("SetNvLinkDeviceLowPowerThreshold"), &ret)
	return h.Device.SetNvLinkDeviceLowPowerThreshold(a0)
}

func (h device) SetNvLinkUtilizationControl(a0 int, a1 int, a2 *nvml.NvLinkUtilizationControl, a3 bool) (ret nvml.Return) {
	defer h.end(h.begin("SetNvLinkUtilizationControl"), &ret)
	return h.Device.SetNvLinkUtilizationControl(a0, a1, a2, a3)
}

func (h device) SetNvlinkBwMode(a0 *nvml.NvlinkSetBwMode) (ret nvml.Return) {
	defer h.end(h.begin("SetNvlinkBwMode"), &ret)
	return h.Device.SetNvlinkBwMode(a0)
}

func (h device) SetNvlinkBwModeAsync_v1(a0 *nvml.NvlinkSetBwModeAsync_v1) (ret nvml.Return) {
	defer h.end(h.begin("SetNvlinkBwModeAsync_v1"), &ret)
	return h.Device.SetNvlinkBwModeAsync_v1(a0)
}

func (h device) SetNvlinkNvleReady_v1(a0 *nvml.NvlinkSetNvleReady_v1) (ret nvml.Return) {
	defer h.end(h.begin("SetNvlinkNvleReady_v1"), &ret)
	return h.Device.SetNvlinkNvleReady_v1(a0)
}

func (h device) SetPersistenceMode(a0 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("SetPersistenceMode"), &ret)
	return h.Device.SetPersistenceMode(a0)
}

func (h device) SetPowerManagementLimit(a0 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SetPowerManagementLimit"), &ret)
	return h.Device.SetPowerManagementLimit(a0)
}

func (h device) SetPowerManagementLimit_v2(a0 *nvml.PowerValue_v2) (ret nvml.Return) {
	defer h.end(h.begin("SetPowerManagementLimit_v2"), &ret)
	return h.Device.SetPowerManagementLimit_v2(a0)
}

func (h device) SetRusdSettings_v1(a0 nvml.RusdSettings_v1) (ret nvml.Return) {
	defer h.end(h.begin("SetRusdSettings_v1"), &ret)
	return h.Device.SetRusdSettings_v1(a0)
}

func (h device) SetTemperatureThreshold(a0 nvml.TemperatureThresholds, a1 int) (ret nvml.Return) {
	defer h.end(h.begin("SetTemperatureThreshold"), &ret)
	return h.Device.SetTemperatureThreshold(a0, a1)
}

func (h device) SetVirtualizationMode(a0 nvml.GpuVirtualizationMode) (ret nvml.Return) {
	defer h.end(h.begin("SetVirtualizationMode"), &ret)
	return h.Device.SetVirtualizationMode(a0)
}

func (h device) SetupNvlinkNvleEncryptionKey_v1(a0 *nvml.NvlinkSetupNvleEncryptionKey_v1) (ret nvml.Return) {
	defer h.end(h.begin("SetupNvlinkNvleEncryptionKey_v1"), &ret)
	return h.Device.SetupNvlinkNvleEncryptionKey_v1(a0)
}

func (h device) ValidateInforom() (ret nvml.Return) {
	defer h.end(h.begin("ValidateInforom"), &ret)
	return h.Device.ValidateInforom()
}

func (h device) WorkloadPowerProfileClearRequestedProfiles(a0 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	defer h.end(h.begin("WorkloadPowerProfileClearRequestedProfiles"), &ret)
	return h.Device.WorkloadPowerProfileClearRequestedProfiles(a0)
}

func (h device) WorkloadPowerProfileGetCurrentProfiles() (r0 nvml.WorkloadPowerProfileCurrentProfiles, ret nvml.Return) {
	defer h.end(h.begin("WorkloadPowerProfileGetCurrentProfiles"), &ret)
	return h.Device.WorkloadPowerProfileGetCurrentProfiles()
}

func (h device) WorkloadPowerProfileGetProfilesInfo() (r0 nvml.WorkloadPowerProfileProfilesInfo, ret nvml.Return) {
	defer h.end(h.begin("WorkloadPowerProfileGetProfilesInfo"), &ret)
	return h.Device.WorkloadPowerProfileGetProfilesInfo()
}

func (h device) WorkloadPowerProfileSetRequestedProfiles(a0 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	defer h.end(h.begin("WorkloadPowerProfileSetRequestedProfiles"), &ret)
	return h.Device.WorkloadPowerProfileSetRequestedProfiles(a0)
}

func (h device) WorkloadPowerProfileUpdateProfiles_v1(a0 nvml.PowerProfileOperation, a1 []nvml.PowerProfileType) (ret nvml.Return) {
	defer h.end(h.begin("WorkloadPowerProfileUpdateProfiles_v1"), &ret)
	return h.Device.WorkloadPowerProfileUpdateProfiles_v1(a0, a1)
}

func (h gpuInstance) CreateComputeInstance(a0 *nvml.ComputeInstanceProfileInfo) (r0 nvml.ComputeInstance, ret nvml.Return) {
	defer h.end(h.begin("CreateComputeInstance"), &ret)
	r0, ret = h.GpuInstance.CreateComputeInstance(a0)
	return h.wrapComputeInstance(r0), ret
}

func (h gpuInstance) CreateComputeInstanceWithPlacement(a0 *nvml.ComputeInstanceProfileInfo, a1 *nvml.ComputeInstancePlacement) (r0 nvml.ComputeInstance, ret nvml.Return) {
	defer h.end(h.begin("CreateComputeInstanceWithPlacement"), &ret)
	r0, ret = h.GpuInstance.CreateComputeInstanceWithPlacement(a0, a1)
	return h.wrapComputeInstance(r0), ret
}

func (h gpuInstance) Destroy() (ret nvml.Return) {
	defer h.end(h.begin("Destroy"), &ret)
	return h.GpuInstance.Destroy()
}

func (h gpuInstance) GetComputeInstanceById(a0 int) (r0 nvml.ComputeInstance, ret nvml.Return) {
	var v0 nvml.ComputeInstance
	code := h.read("GetComputeInstanceById", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetComputeInstanceById(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	return h.wrapComputeInstance(r0), ret
}

func (h gpuInstance) GetComputeInstancePossiblePlacements(a0 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstancePlacement, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 []nvml.ComputeInstancePlacement
	code := h.read("GetComputeInstancePossiblePlacements", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetComputeInstancePossiblePlacements(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h gpuInstance) GetComputeInstanceProfileInfo(a0 int, a1 int) (r0 nvml.ComputeInstanceProfileInfo, ret nvml.Return) {
	var v0 nvml.ComputeInstanceProfileInfo
	code := h.read("GetComputeInstanceProfileInfo", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetComputeInstanceProfileInfo(a0, a1); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h gpuInstance) GetComputeInstanceRemainingCapacity(a0 *nvml.ComputeInstanceProfileInfo) (r0 int, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 int
	code := h.read("GetComputeInstanceRemainingCapacity", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetComputeInstanceRemainingCapacity(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h gpuInstance) GetComputeInstances(a0 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstance, ret nvml.Return) {
	if a0 != nil {
		a0 = new(*a0)
	}
	var v0 []nvml.ComputeInstance
	code := h.read("GetComputeInstances", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetComputeInstances(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	for i := range r0 {
		r0[i] = h.wrapComputeInstance(r0[i])
	}
	return r0, ret
}

func (h gpuInstance) GetInfo() (r0 nvml.GpuInstanceInfo, ret nvml.Return) {
	var v0 nvml.GpuInstanceInfo
	code := h.read("GetInfo", func() (ret nvml.Return) { v0, ret = h.GpuInstance.GetInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h computeInstance) Destroy() (ret nvml.Return) {
	defer h.end(h.begin("Destroy"), &ret)
	return h.ComputeInstance.Destroy()
}

func (h computeInstance) GetInfo() (r0 nvml.ComputeInstanceInfo, ret nvml.Return) {
	var v0 nvml.ComputeInstanceInfo
	code := h.read("GetInfo", func() (ret nvml.Return) { v0, ret = h.ComputeInstance.GetInfo(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) DeviceDiscoverGpus() (r0 nvml.PciInfo, ret nvml.Return) {
	defer h.end(h.begin("DeviceDiscoverGpus"), &ret)
	return h.Interface.DeviceDiscoverGpus()
}

func (h library) DeviceGetCount() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("DeviceGetCount", func() (ret nvml.Return) { v0, ret = h.Interface.DeviceGetCount(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) DeviceGetHandleBySerial(a0 string) (r0 nvml.Device, ret nvml.Return) {
	var v0 nvml.Device
	code := h.read("DeviceGetHandleBySerial", func() (ret nvml.Return) { v0, ret = h.Interface.DeviceGetHandleBySerial(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	return h.wrapDevice(r0), ret
}

func (h library) DeviceGetHandleByUUIDV(a0 *nvml.UUID) (r0 nvml.Device, ret nvml.Return) {
	defer h.end(h.begin("DeviceGetHandleByUUIDV"), &ret)
	r0, ret = h.Interface.DeviceGetHandleByUUIDV(a0)
	return h.wrapDevice(r0), ret
}

func (h library) DeviceModifyDrainState(a0 *nvml.PciInfo, a1 nvml.EnableState) (ret nvml.Return) {
	defer h.end(h.begin("DeviceModifyDrainState"), &ret)
	return h.Interface.DeviceModifyDrainState(a0, a1)
}

func (h library) DeviceRemoveGpu(a0 *nvml.PciInfo) (ret nvml.Return) {
	defer h.end(h.begin("DeviceRemoveGpu"), &ret)
	return h.Interface.DeviceRemoveGpu(a0)
}

func (h library) DeviceRemoveGpu_v2(a0 *nvml.PciInfo, a1 nvml.DetachGpuState, a2 nvml.PcieLinkState) (ret nvml.Return) {
	defer h.end(h.begin("DeviceRemoveGpu_v2"), &ret)
	return h.Interface.DeviceRemoveGpu_v2(a0, a1, a2)
}

func (h library) GetExcludedDeviceCount() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("GetExcludedDeviceCount", func() (ret nvml.Return) { v0, ret = h.Interface.GetExcludedDeviceCount(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) GetExcludedDeviceInfoByIndex(a0 int) (r0 nvml.ExcludedDeviceInfo, ret nvml.Return) {
	var v0 nvml.ExcludedDeviceInfo
	code := h.read("GetExcludedDeviceInfoByIndex", func() (ret nvml.Return) { v0, ret = h.Interface.GetExcludedDeviceInfoByIndex(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) GpmMetricsGet(a0 *nvml.GpmMetricsGetType) (ret nvml.Return) {
	defer h.end(h.begin("GpmMetricsGet"), &ret)
	return h.Interface.GpmMetricsGet(a0)
}

func (h library) GpmSampleAlloc() (r0 nvml.GpmSample, ret nvml.Return) {
	defer h.end(h.begin("GpmSampleAlloc"), &ret)
	return h.Interface.GpmSampleAlloc()
}

func (h library) SystemEventSetCreate(a0 *nvml.SystemEventSetCreateRequest) (ret nvml.Return) {
	defer h.end(h.begin("SystemEventSetCreate"), &ret)
	return h.Interface.SystemEventSetCreate(a0)
}

func (h library) SystemEventSetFree(a0 *nvml.SystemEventSetFreeRequest) (ret nvml.Return) {
	defer h.end(h.begin("SystemEventSetFree"), &ret)
	return h.Interface.SystemEventSetFree(a0)
}

func (h library) SystemEventSetWait(a0 *nvml.SystemEventSetWaitRequest) (ret nvml.Return) {
	defer h.end(h.begin("SystemEventSetWait"), &ret)
	return h.Interface.SystemEventSetWait(a0)
}

func (h library) SystemGetCPER_v1(a0 *nvml.GetCPER_v1) (ret nvml.Return) {
	defer h.end(h.begin("SystemGetCPER_v1"), &ret)
	return h.Interface.SystemGetCPER_v1(a0)
}

func (h library) SystemGetConfComputeCapabilities() (r0 nvml.ConfComputeSystemCaps, ret nvml.Return) {
	var v0 nvml.ConfComputeSystemCaps
	code := h.read("SystemGetConfComputeCapabilities", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetConfComputeCapabilities(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetConfComputeGpusReadyState() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("SystemGetConfComputeGpusReadyState", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetConfComputeGpusReadyState(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetConfComputeKeyRotationThresholdInfo() (r0 nvml.ConfComputeGetKeyRotationThresholdInfo, ret nvml.Return) {
	var v0 nvml.ConfComputeGetKeyRotationThresholdInfo
	code := h.read("SystemGetConfComputeKeyRotationThresholdInfo", func() (ret nvml.Return) {
		v0, ret = h.Interface.SystemGetConfComputeKeyRotationThresholdInfo()
		return ret
	})
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetConfComputeSettings() (r0 nvml.SystemConfComputeSettings, ret nvml.Return) {
	var v0 nvml.SystemConfComputeSettings
	code := h.read("SystemGetConfComputeSettings", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetConfComputeSettings(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetConfComputeSettings_v2() (r0 nvml.SystemConfComputeSettings_v2, ret nvml.Return) {
	var v0 nvml.SystemConfComputeSettings_v2
	code := h.read("SystemGetConfComputeSettings_v2", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetConfComputeSettings_v2(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetConfComputeState() (r0 nvml.ConfComputeSystemState, ret nvml.Return) {
	var v0 nvml.ConfComputeSystemState
	code := h.read("SystemGetConfComputeState", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetConfComputeState(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetCudaDriverVersion() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("SystemGetCudaDriverVersion", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetCudaDriverVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetCudaDriverVersion_v2() (r0 int, ret nvml.Return) {
	var v0 int
	code := h.read("SystemGetCudaDriverVersion_v2", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetCudaDriverVersion_v2(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetDriverBranch() (r0 nvml.SystemDriverBranchInfo, ret nvml.Return) {
	var v0 nvml.SystemDriverBranchInfo
	code := h.read("SystemGetDriverBranch", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetDriverBranch(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetDriverVersion() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("SystemGetDriverVersion", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetDriverVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetHicVersion() (r0 []nvml.HwbcEntry, ret nvml.Return) {
	var v0 []nvml.HwbcEntry
	code := h.read("SystemGetHicVersion", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetHicVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetNVMLVersion() (r0 string, ret nvml.Return) {
	var v0 string
	code := h.read("SystemGetNVMLVersion", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetNVMLVersion(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetNvlinkBwMode() (r0 uint32, ret nvml.Return) {
	var v0 uint32
	code := h.read("SystemGetNvlinkBwMode", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetNvlinkBwMode(); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	return v0, code
}

func (h library) SystemGetTopologyGpuSet(a0 int) (r0 []nvml.Device, ret nvml.Return) {
	var v0 []nvml.Device
	code := h.read("SystemGetTopologyGpuSet", func() (ret nvml.Return) { v0, ret = h.Interface.SystemGetTopologyGpuSet(a0); return ret })
	if code == inventory.NoAnswer {
		return r0, code
	}
	r0, ret = v0, code
	for i := range r0 {
		r0[i] = h.wrapDevice(r0[i])
	}
	return r0, ret
}

func (h library) SystemRegisterEvents(a0 *nvml.SystemRegisterEventRequest) (ret nvml.Return) {
	defer h.end(h.begin("SystemRegisterEvents"), &ret)
	return h.Interface.SystemRegisterEvents(a0)
}

func (h library) SystemSetConfComputeGpusReadyState(a0 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SystemSetConfComputeGpusReadyState"), &ret)
	return h.Interface.SystemSetConfComputeGpusReadyState(a0)
}

func (h library) SystemSetConfComputeKeyRotationThresholdInfo(a0 nvml.ConfComputeSetKeyRotationThresholdInfo) (ret nvml.Return) {
	defer h.end(h.begin("SystemSetConfComputeKeyRotationThresholdInfo"), &ret)
	return h.Interface.SystemSetConfComputeKeyRotationThresholdInfo(a0)
}

func (h library) SystemSetNvlinkBwMode(a0 uint32) (ret nvml.Return) {
	defer h.end(h.begin("SystemSetNvlinkBwMode"), &ret)
	return h.Interface.SystemSetNvlinkBwMode(a0)
}

func (h library) UnitGetCount() (r0 int, ret nvml.Return) {
	defer h.end(h.begin("UnitGetCount"), &ret)
	return h.Interface.UnitGetCount()
}

func (h library) UnitGetHandleByIndex(a0 int) (r0 nvml.Unit, ret nvml.Return) {
	defer h.end(h.begin("UnitGetHandleByIndex"), &ret)
	return h.Interface.UnitGetHandleByIndex(a0)
}
