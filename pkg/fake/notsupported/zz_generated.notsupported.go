// Code generated from NVML's header. DO NOT EDIT.

// Package notsupported implements go-nvml's interfaces: the library's functions of a handle
// call its method, and all else is not supported.
package notsupported

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// Device is an nvml.Device.
type Device struct{}

func (Device) ClearAccountingPids() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) ClearCpuAffinity() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) ClearEccErrorCounts(a0 nvml.EccCounterType) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ClearFieldValues(a0 []nvml.FieldValue) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) CreateGpuInstance(a0 *nvml.GpuInstanceProfileInfo) (r0 nvml.GpuInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) CreateGpuInstanceWithPlacement(a0 *nvml.GpuInstanceProfileInfo, a1 *nvml.GpuInstancePlacement) (r0 nvml.GpuInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) FreezeNvLinkUtilizationCounter(a0 int, a1 int, a2 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAPIRestriction(a0 nvml.RestrictedAPI) (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAccountingBufferSize() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAccountingMode() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAccountingPids() (r0 []int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetAccountingStats(a0 uint32) (r0 nvml.AccountingStats, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAccountingStats_v2(a0 uint32) (r0 nvml.AccountingStats_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetActiveVgpus() (r0 []nvml.VgpuInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAdaptiveClockInfoStatus() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAdaptiveTgpModeInfo_v1() (r0 nvml.AdaptiveTgpModeInfo_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAddressingMode() (r0 nvml.DeviceAddressingMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetApplicationsClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetArchitecture() (r0 nvml.DeviceArchitecture, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAttributes() (r0 nvml.DeviceAttributes, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetAutoBoostedClocksEnabled() (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBAR1MemoryInfo() (r0 nvml.BAR1Memory, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBBXTimeData_v1() (r0 nvml.BBXTimeData_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBankRemapperStatus_v1() (r0 nvml.EccBankRemapperStatus_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBoardId() (r0 uint32, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetBoardPartNumber() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBrand() (r0 nvml.BrandType, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetBridgeChipInfo() (r0 nvml.BridgeChipHierarchy, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetBusType() (r0 nvml.BusType, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetC2cModeInfoV() (r0 nvml.C2cModeInfoHandler) { return }

func (Device) GetCapabilities() (r0 nvml.DeviceCapabilities, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetClkMonStatus() (r0 nvml.ClkMonStatus, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetClock(a0 nvml.ClockType, a1 nvml.ClockId) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetClockOffsets() (r0 nvml.ClockOffset, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetComputeInstanceId() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetComputeMode() (r0 nvml.ComputeMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetConfComputeGpuAttestationReport(a0 *nvml.ConfComputeGpuAttestationReport) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetConfComputeGpuCertificate() (r0 nvml.ConfComputeGpuCertificate, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetConfComputeMemSizeInfo() (r0 nvml.ConfComputeMemSizeInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetConfComputeProtectedMemoryUsage() (r0 nvml.Memory, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCoolerInfo() (r0 nvml.CoolerInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCpuAffinity(a0 int) (r0 []uint, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCpuAffinityWithinScope(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCreatableVgpus() (r0 []nvml.VgpuTypeId, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCudaComputeCapability() (r0 int, r1 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCurrPcieLinkGeneration() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCurrPcieLinkWidth() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCurrentClockFreqs() (r0 nvml.DeviceCurrentClockFreqs, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCurrentClocksEventReasons() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetCurrentClocksThrottleReasons() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDecoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDefaultApplicationsClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDefaultEccMode() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDetailedEccErrors(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType) (r0 nvml.EccErrorCounts, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDeviceHandleFromMigDeviceHandle() (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDisplayActive() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDisplayMode() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDramEncryptionMode() (r0 nvml.DramEncryptionInfo, r1 nvml.DramEncryptionInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDriverModel() (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDriverModel_v2() (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetDynamicPstatesInfo() (r0 nvml.GpuDynamicPstatesInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEccMode() (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEncoderCapacity(a0 nvml.EncoderType) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEncoderSessions() (r0 []nvml.EncoderSessionInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEncoderStats() (r0 int, r1 uint32, r2 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEncoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetEnforcedPowerLimit() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFBCSessions() (r0 []nvml.FBCSessionInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFBCStats() (r0 nvml.FBCStats, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFanControlPolicy_v2(a0 int) (r0 nvml.FanControlPolicy, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFanSpeed() (r0 uint32, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetFanSpeedRPM() (r0 nvml.FanSpeedInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFanSpeed_v2(a0 int) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetFieldValues(a0 []nvml.FieldValue) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpcClkMinMaxVfOffset() (r0 int, r1 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpcClkVfOffset() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetGpuFabricInfo() (r0 nvml.GpuFabricInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuFabricInfoV() (r0 nvml.GpuFabricInfoHandler) { return }

func (Device) GetGpuFabricInfo_v4() (r0 nvml.GpuFabricInfo_v4, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuFabricInfo_v5() (r0 nvml.GpuFabricInfo_v5, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuInstanceById(a0 int) (r0 nvml.GpuInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuInstanceId() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetGpuInstancePossiblePlacements(a0 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstancePlacement, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuInstanceProfileInfo(a0 int) (r0 nvml.GpuInstanceProfileInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuInstanceProfileInfoByIdV(a0 int) (r0 nvml.GpuInstanceProfileInfoByIdHandler) {
	return
}

func (Device) GetGpuInstanceProfileInfoV(a0 int) (r0 nvml.GpuInstanceProfileInfoHandler) { return }

func (Device) GetGpuInstanceRemainingCapacity(a0 *nvml.GpuInstanceProfileInfo) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuInstances(a0 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuMaxPcieLinkGeneration() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuOperationMode() (r0 nvml.GpuOperationMode, r1 nvml.GpuOperationMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGpuUptime_v1() (r0 nvml.GpuUptime_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGraphicsRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGridLicensableFeatures() (r0 nvml.GridLicensableFeatures, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGspFirmwareMode() (r0 bool, r1 bool, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetGspFirmwareVersion() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetHostVgpuMode() (r0 nvml.HostVgpuMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetHostname_v1() (r0 string, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetIndex() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetInforomConfigurationChecksum() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetInforomImageVersion() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetInforomVersion(a0 nvml.InforomObject) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetIrqNum() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetJpgUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetLastBBXFlushTime() (r0 uint64, r1 uint, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMPSComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMarginTemperature() (r0 nvml.MarginTemperature, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMaxClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMaxCustomerBoostClock(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMaxMigDeviceCount() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMaxPcieLinkGeneration() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMaxPcieLinkWidth() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetMemClkMinMaxVfOffset() (r0 int, r1 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemClkVfOffset() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetMemoryAffinity(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemoryBusWidth() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemoryErrorCounter(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType, a2 nvml.MemoryLocation) (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemoryInfo() (r0 nvml.Memory, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemoryInfo_v2() (r0 nvml.Memory_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMemoryLimits_v1(a0 string) (r0 nvml.MemoryLimits_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMigDeviceHandleByIndex(a0 int) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMigMode() (r0 int, r1 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetMinMaxClockOfPState(a0 nvml.ClockType, a1 nvml.Pstates) (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMinMaxFanSpeed() (r0 int, r1 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetMinorNumber() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetModuleId() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetMultiGpuBoard() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetName() (r0 string, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetNumFans() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetNumGpuCores() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetNumaNodeId() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetNvLinkCapability(a0 int, a1 nvml.NvLinkCapability) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkErrorCounter(a0 int, a1 nvml.NvLinkErrorCounter) (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkInfo() (r0 nvml.NvLinkInfoHandler) { return }

func (Device) GetNvLinkInfo_v3() (r0 nvml.NvLinkInfo_v3, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkRemoteDeviceType(a0 int) (r0 nvml.IntNvLinkDeviceType, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkRemotePciInfo(a0 int) (r0 nvml.PciInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkState(a0 int) (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkTelemetrySamples_v1(a0 nvml.NvlinkTelemetrySamples_v1) (r0 nvml.NvlinkTelemetrySamples_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkUtilizationControl(a0 int, a1 int) (r0 nvml.NvLinkUtilizationControl, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkUtilizationCounter(a0 int, a1 int) (r0 uint64, r1 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvLinkVersion(a0 int) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvlinkBwMode() (r0 nvml.NvlinkGetBwMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvlinkNvlePrivateInfo_v1() (r0 nvml.NvlinkNvlePrivateInfo_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvlinkRemapTableInfo_v1() (r0 nvml.NvlinkGetRemapTableInfo_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetNvlinkSupportedBwModes() (r0 nvml.NvlinkSupportedBwModes, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetOfaUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetP2PStatus(a0 nvml.Device, a1 nvml.GpuP2PCapsIndex) (r0 nvml.GpuP2PStatus, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPciInfo() (r0 nvml.PciInfo, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetPciInfoExt() (r0 nvml.PciInfoExt, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPcieLinkMaxSpeed() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPcieReplayCounter() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPcieSpeed() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetPcieThroughput(a0 nvml.PcieUtilCounter) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPdi() (r0 nvml.Pdi, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetPerformanceModes() (r0 nvml.DevicePerfModes, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPerformanceState() (r0 nvml.Pstates, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPersistenceMode() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPgpuMetadataString() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPlatformInfo() (r0 nvml.PlatformInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerManagementDefaultLimit() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerManagementLimit() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerManagementLimitConstraints() (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerManagementMode() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerMizerMode_v1() (r0 nvml.DevicePowerMizerModes_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerSource() (r0 nvml.PowerSource, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerState() (r0 nvml.Pstates, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetPowerUsage() (r0 uint32, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetProcessUtilization(a0 uint64) (r0 []nvml.ProcessUtilizationSample, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetProcessesUtilizationInfo() (r0 nvml.ProcessesUtilizationInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRemappedRows() (r0 int, r1 int, r2 bool, r3 bool, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRemappedRows_v2() (r0 nvml.RemappedRowsInfo_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRepairStatus() (r0 nvml.RepairStatus, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRetiredPages(a0 nvml.PageRetirementCause) (r0 []uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRetiredPagesPendingStatus() (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRetiredPages_v2(a0 nvml.PageRetirementCause) (r0 []uint64, r1 []uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRowRemapperHistogram() (r0 nvml.RowRemapperHistogramValues, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetRunningProcessDetailList() (r0 nvml.ProcessDetailList, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSamples(a0 nvml.SamplingType, a1 uint64) (r0 nvml.ValueType, r1 []nvml.Sample, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSerial() (r0 string, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetSramEccErrorStatus() (r0 nvml.EccSramErrorStatus, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSramUniqueUncorrectedEccErrorCounts(a0 *nvml.EccSramUniqueUncorrectedErrorCounts) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedClocksEventReasons() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedClocksThrottleReasons() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedEventTypes() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedGraphicsClocks(a0 int) (r0 []uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedMemoryClocks() (r0 []uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedPerformanceStates() (r0 []nvml.Pstates, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetSupportedVgpus() (r0 []nvml.VgpuTypeId, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTargetFanSpeed(a0 int) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTemperature(a0 nvml.TemperatureSensors) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTemperatureThreshold(a0 nvml.TemperatureThresholds) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTemperatureV() (r0 nvml.TemperatureHandler) { return }

func (Device) GetThermalSettings(a0 uint32) (r0 nvml.GpuThermalSettings, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTopologyCommonAncestor(a0 nvml.Device) (r0 nvml.GpuTopologyLevel, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTopologyNearestGpus(a0 nvml.GpuTopologyLevel) (r0 []nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTotalEccErrors(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType) (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetTotalEnergyConsumption() (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetUUID() (r0 string, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetUnrepairableMemoryFlag_v1() (r0 nvml.UnrepairableMemoryStatus_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetUtilizationRates() (r0 nvml.Utilization, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVbiosVersion() (r0 string, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) GetVgpuCapabilities(a0 nvml.DeviceVgpuCapability) (r0 bool, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuHeterogeneousMode() (r0 nvml.VgpuHeterogeneousMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuInstancesUtilizationInfo() (r0 nvml.VgpuInstancesUtilizationInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuMetadata() (r0 nvml.VgpuPgpuMetadata, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuProcessUtilization(a0 uint64) (r0 []nvml.VgpuProcessUtilizationSample, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuProcessesUtilizationInfo() (r0 nvml.VgpuProcessesUtilizationInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuSchedulerCapabilities() (r0 nvml.VgpuSchedulerCapabilities, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuSchedulerLog() (r0 nvml.VgpuSchedulerLog, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuSchedulerLog_v2(a0 nvml.VgpuSchedulerLogInfo_v2) (r0 nvml.VgpuSchedulerLogInfo_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuSchedulerState() (r0 nvml.VgpuSchedulerGetState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuSchedulerState_v2(a0 nvml.VgpuSchedulerStateInfo_v2) (r0 nvml.VgpuSchedulerStateInfo_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuTypeCreatablePlacements(a0 nvml.VgpuTypeId) (r0 nvml.VgpuPlacementList, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuTypeSupportedPlacements(a0 nvml.VgpuTypeId) (r0 nvml.VgpuPlacementList, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVgpuUtilization(a0 uint64) (r0 nvml.ValueType, r1 []nvml.VgpuInstanceUtilizationSample, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetViolationStatus(a0 nvml.PerfPolicyType) (r0 nvml.ViolationTime, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GetVirtualizationMode() (r0 nvml.GpuVirtualizationMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GpmMigSampleGet(a0 int, a1 nvml.GpmSample) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GpmQueryDeviceSupport() (r0 nvml.GpmSupport, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GpmQueryDeviceSupportV() (r0 nvml.GpmSupportV) { return }

func (Device) GpmQueryIfStreamingEnabled() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GpmSampleGet(a0 nvml.GpmSample) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) GpmSetStreamingEnabled(a0 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) IsMigDeviceHandle() (r0 bool, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) LockNvlinkRemapTable_v1(a0 *nvml.NvlinkLockRemapTable_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) OnSameBoard(a0 nvml.Device) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) PerfMetricsGetSamples_v1() (r0 nvml.PerfMetricsSamples_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) PowerSmoothingActivatePresetProfile(a0 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) PowerSmoothingSetState(a0 *nvml.PowerSmoothingState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) PowerSmoothingUpdatePresetProfileParam(a0 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ReadPRMCounters_v1(a0 []nvml.PRMCounterId, a1 int) (r0 []nvml.PRMCounter_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ReadWritePRM_v1(a0 *nvml.PRMTLV_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) RegisterEvents(a0 uint64, a1 nvml.EventSet) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ResetApplicationsClocks() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) ResetGpuLockedClocks() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) ResetMemoryLockedClocks() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) ResetNvLinkErrorCounters(a0 int) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ResetNvLinkUtilizationCounter(a0 int, a1 int) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetAPIRestriction(a0 nvml.RestrictedAPI, a1 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetAccountingMode(a0 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetAdaptiveTgpMode_v1(a0 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetApplicationsClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetAutoBoostedClocksEnabled(a0 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetClockOffsets(a0 nvml.ClockOffset) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetComputeMode(a0 nvml.ComputeMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetConfComputeUnprotectedMemSize(a0 uint64) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetCpuAffinity() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) SetDefaultAutoBoostedClocksEnabled(a0 nvml.EnableState, a1 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetDefaultFanSpeed_v2(a0 int) (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) SetDramEncryptionMode(a0 *nvml.DramEncryptionInfo) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetDriverModel(a0 nvml.DriverModel, a1 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetEccMode(a0 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetFanControlPolicy(a0 int, a1 nvml.FanControlPolicy) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetFanSpeed_v2(a0 int, a1 int) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetGpcClkVfOffset(a0 int) (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) SetGpuLockedClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetGpuOperationMode(a0 nvml.GpuOperationMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetHostname_v1(a0 string) (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) SetMemClkVfOffset(a0 int) (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) SetMemoryLimits_v1(a0 string, a1 uint64, a2 uint64) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetMemoryLockedClocks(a0 uint32, a1 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetMigMode(a0 int) (r0 nvml.Return, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetNvLinkDeviceLowPowerThreshold(a0 *nvml.NvLinkPowerThres) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetNvLinkUtilizationControl(a0 int, a1 int, a2 *nvml.NvLinkUtilizationControl, a3 bool) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetNvlinkBwMode(a0 *nvml.NvlinkSetBwMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetNvlinkBwModeAsync_v1(a0 *nvml.NvlinkSetBwModeAsync_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetNvlinkNvleReady_v1(a0 *nvml.NvlinkSetNvleReady_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetPersistenceMode(a0 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetPowerManagementLimit(a0 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetPowerManagementLimit_v2(a0 *nvml.PowerValue_v2) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetRusdSettings_v1(a0 nvml.RusdSettings_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetTemperatureThreshold(a0 nvml.TemperatureThresholds, a1 int) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetVgpuCapabilities(a0 nvml.DeviceVgpuCapability, a1 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetVgpuHeterogeneousMode(a0 nvml.VgpuHeterogeneousMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetVgpuSchedulerState(a0 *nvml.VgpuSchedulerSetState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetVgpuSchedulerState_v2(a0 *nvml.VgpuSchedulerState_v2) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetVirtualizationMode(a0 nvml.GpuVirtualizationMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) SetupNvlinkNvleEncryptionKey_v1(a0 *nvml.NvlinkSetupNvleEncryptionKey_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) ValidateInforom() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) VgpuForceGspUnload() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Device) VgpuTypeGetMaxInstances(a0 nvml.VgpuTypeId) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) WorkloadPowerProfileClearRequestedProfiles(a0 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) WorkloadPowerProfileGetCurrentProfiles() (r0 nvml.WorkloadPowerProfileCurrentProfiles, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) WorkloadPowerProfileGetProfilesInfo() (r0 nvml.WorkloadPowerProfileProfilesInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) WorkloadPowerProfileSetRequestedProfiles(a0 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Device) WorkloadPowerProfileUpdateProfiles_v1(a0 nvml.PowerProfileOperation, a1 []nvml.PowerProfileType) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

// GPUInstance is an nvml.GpuInstance.
type GPUInstance struct{}

func (GPUInstance) CreateComputeInstance(a0 *nvml.ComputeInstanceProfileInfo) (r0 nvml.ComputeInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) CreateComputeInstanceWithPlacement(a0 *nvml.ComputeInstanceProfileInfo, a1 *nvml.ComputeInstancePlacement) (r0 nvml.ComputeInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) Destroy() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (GPUInstance) GetActiveVgpus() (r0 nvml.ActiveVgpuInstanceInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetComputeInstanceById(a0 int) (r0 nvml.ComputeInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetComputeInstancePossiblePlacements(a0 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstancePlacement, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetComputeInstanceProfileInfo(a0 int, a1 int) (r0 nvml.ComputeInstanceProfileInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetComputeInstanceProfileInfoV(a0 int, a1 int) (r0 nvml.ComputeInstanceProfileInfoHandler) {
	return
}

func (GPUInstance) GetComputeInstanceRemainingCapacity(a0 *nvml.ComputeInstanceProfileInfo) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetComputeInstances(a0 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstance, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetCreatableVgpus() (r0 nvml.VgpuTypeIdInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetInfo() (r0 nvml.GpuInstanceInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuHeterogeneousMode() (r0 nvml.VgpuHeterogeneousMode, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuSchedulerLog() (r0 nvml.VgpuSchedulerLogInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuSchedulerLog_v2(a0 nvml.VgpuSchedulerLogInfo_v2) (r0 nvml.VgpuSchedulerLogInfo_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuSchedulerState() (r0 nvml.VgpuSchedulerStateInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuSchedulerState_v2(a0 nvml.VgpuSchedulerStateInfo_v2) (r0 nvml.VgpuSchedulerStateInfo_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) GetVgpuTypeCreatablePlacements() (r0 nvml.VgpuCreatablePlacementInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) SetVgpuHeterogeneousMode(a0 *nvml.VgpuHeterogeneousMode) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) SetVgpuSchedulerState(a0 *nvml.VgpuSchedulerState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (GPUInstance) SetVgpuSchedulerState_v2(a0 *nvml.VgpuSchedulerState_v2) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

// ComputeInstance is an nvml.ComputeInstance.
type ComputeInstance struct{}

func (ComputeInstance) Destroy() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (ComputeInstance) GetInfo() (r0 nvml.ComputeInstanceInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

// EventSet is an nvml.EventSet.
type EventSet struct{}

func (EventSet) Free() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (EventSet) GetContextCount_v1() (r0 nvml.GetContextCount_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) GetContextData_v1(a0 nvml.GetContextData_v1) (r0 nvml.GetContextData_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) GetContextInfo_v1(a0 uint32) (r0 nvml.GetContextInfo_v1, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) GetGpuOperationalEventContextLegacyXid_v1(a0 uint32) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) RegisterGpuOperationalEvents_v1(a0 *nvml.GpuOperationalEventConfig_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) Wait(a0 uint32) (r0 nvml.EventData, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (EventSet) Wait_v3(a0 uint32) (r0 nvml.EventSetWaitData_v3, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

// Interface is an nvml.Interface.
type Interface struct{}

func (Interface) ComputeInstanceDestroy(a0 nvml.ComputeInstance) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.Destroy()
}

func (Interface) ComputeInstanceGetInfo(a0 nvml.ComputeInstance) (r0 nvml.ComputeInstanceInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetInfo()
}

func (Interface) DeviceClearAccountingPids(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ClearAccountingPids()
}

func (Interface) DeviceClearCpuAffinity(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ClearCpuAffinity()
}

func (Interface) DeviceClearEccErrorCounts(a0 nvml.Device, a1 nvml.EccCounterType) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ClearEccErrorCounts(a1)
}

func (Interface) DeviceClearFieldValues(a0 nvml.Device, a1 []nvml.FieldValue) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ClearFieldValues(a1)
}

func (Interface) DeviceCreateGpuInstance(a0 nvml.Device, a1 *nvml.GpuInstanceProfileInfo) (r0 nvml.GpuInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.CreateGpuInstance(a1)
}

func (Interface) DeviceCreateGpuInstanceWithPlacement(a0 nvml.Device, a1 *nvml.GpuInstanceProfileInfo, a2 *nvml.GpuInstancePlacement) (r0 nvml.GpuInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.CreateGpuInstanceWithPlacement(a1, a2)
}

func (Interface) DeviceDiscoverGpus() (r0 nvml.PciInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceFreezeNvLinkUtilizationCounter(a0 nvml.Device, a1 int, a2 int, a3 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.FreezeNvLinkUtilizationCounter(a1, a2, a3)
}

func (Interface) DeviceGetAPIRestriction(a0 nvml.Device, a1 nvml.RestrictedAPI) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAPIRestriction(a1)
}

func (Interface) DeviceGetAccountingBufferSize(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAccountingBufferSize()
}

func (Interface) DeviceGetAccountingMode(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAccountingMode()
}

func (Interface) DeviceGetAccountingPids(a0 nvml.Device) (r0 []int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAccountingPids()
}

func (Interface) DeviceGetAccountingStats(a0 nvml.Device, a1 uint32) (r0 nvml.AccountingStats, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAccountingStats(a1)
}

func (Interface) DeviceGetAccountingStats_v2(a0 nvml.Device, a1 uint32) (r0 nvml.AccountingStats_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAccountingStats_v2(a1)
}

func (Interface) DeviceGetActiveVgpus(a0 nvml.Device) (r0 []nvml.VgpuInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetActiveVgpus()
}

func (Interface) DeviceGetAdaptiveClockInfoStatus(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAdaptiveClockInfoStatus()
}

func (Interface) DeviceGetAdaptiveTgpModeInfo_v1(a0 nvml.Device) (r0 nvml.AdaptiveTgpModeInfo_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAdaptiveTgpModeInfo_v1()
}

func (Interface) DeviceGetAddressingMode(a0 nvml.Device) (r0 nvml.DeviceAddressingMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAddressingMode()
}

func (Interface) DeviceGetApplicationsClock(a0 nvml.Device, a1 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetApplicationsClock(a1)
}

func (Interface) DeviceGetArchitecture(a0 nvml.Device) (r0 nvml.DeviceArchitecture, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetArchitecture()
}

func (Interface) DeviceGetAttributes(a0 nvml.Device) (r0 nvml.DeviceAttributes, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAttributes()
}

func (Interface) DeviceGetAutoBoostedClocksEnabled(a0 nvml.Device) (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetAutoBoostedClocksEnabled()
}

func (Interface) DeviceGetBAR1MemoryInfo(a0 nvml.Device) (r0 nvml.BAR1Memory, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBAR1MemoryInfo()
}

func (Interface) DeviceGetBBXTimeData_v1(a0 nvml.Device) (r0 nvml.BBXTimeData_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBBXTimeData_v1()
}

func (Interface) DeviceGetBankRemapperStatus_v1(a0 nvml.Device) (r0 nvml.EccBankRemapperStatus_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBankRemapperStatus_v1()
}

func (Interface) DeviceGetBoardId(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBoardId()
}

func (Interface) DeviceGetBoardPartNumber(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBoardPartNumber()
}

func (Interface) DeviceGetBrand(a0 nvml.Device) (r0 nvml.BrandType, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBrand()
}

func (Interface) DeviceGetBridgeChipInfo(a0 nvml.Device) (r0 nvml.BridgeChipHierarchy, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBridgeChipInfo()
}

func (Interface) DeviceGetBusType(a0 nvml.Device) (r0 nvml.BusType, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetBusType()
}

func (Interface) DeviceGetC2cModeInfoV(a0 nvml.Device) (r0 nvml.C2cModeInfoHandler) { return }

func (Interface) DeviceGetCapabilities(a0 nvml.Device) (r0 nvml.DeviceCapabilities, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCapabilities()
}

func (Interface) DeviceGetClkMonStatus(a0 nvml.Device) (r0 nvml.ClkMonStatus, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetClkMonStatus()
}

func (Interface) DeviceGetClock(a0 nvml.Device, a1 nvml.ClockType, a2 nvml.ClockId) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetClock(a1, a2)
}

func (Interface) DeviceGetClockInfo(a0 nvml.Device, a1 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetClockInfo(a1)
}

func (Interface) DeviceGetClockOffsets(a0 nvml.Device) (r0 nvml.ClockOffset, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetClockOffsets()
}

func (Interface) DeviceGetComputeInstanceId(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstanceId()
}

func (Interface) DeviceGetComputeMode(a0 nvml.Device) (r0 nvml.ComputeMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeMode()
}

func (Interface) DeviceGetComputeRunningProcesses(a0 nvml.Device) (r0 []nvml.ProcessInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeRunningProcesses()
}

func (Interface) DeviceGetConfComputeGpuAttestationReport(a0 nvml.Device, a1 *nvml.ConfComputeGpuAttestationReport) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetConfComputeGpuAttestationReport(a1)
}

func (Interface) DeviceGetConfComputeGpuCertificate(a0 nvml.Device) (r0 nvml.ConfComputeGpuCertificate, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetConfComputeGpuCertificate()
}

func (Interface) DeviceGetConfComputeMemSizeInfo(a0 nvml.Device) (r0 nvml.ConfComputeMemSizeInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetConfComputeMemSizeInfo()
}

func (Interface) DeviceGetConfComputeProtectedMemoryUsage(a0 nvml.Device) (r0 nvml.Memory, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetConfComputeProtectedMemoryUsage()
}

func (Interface) DeviceGetCoolerInfo(a0 nvml.Device) (r0 nvml.CoolerInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCoolerInfo()
}

func (Interface) DeviceGetCount() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Interface) DeviceGetCpuAffinity(a0 nvml.Device, a1 int) (r0 []uint, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCpuAffinity(a1)
}

func (Interface) DeviceGetCpuAffinityWithinScope(a0 nvml.Device, a1 int, a2 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCpuAffinityWithinScope(a1, a2)
}

func (Interface) DeviceGetCreatableVgpus(a0 nvml.Device) (r0 []nvml.VgpuTypeId, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCreatableVgpus()
}

func (Interface) DeviceGetCudaComputeCapability(a0 nvml.Device) (r0 int, r1 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCudaComputeCapability()
}

func (Interface) DeviceGetCurrPcieLinkGeneration(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCurrPcieLinkGeneration()
}

func (Interface) DeviceGetCurrPcieLinkWidth(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCurrPcieLinkWidth()
}

func (Interface) DeviceGetCurrentClockFreqs(a0 nvml.Device) (r0 nvml.DeviceCurrentClockFreqs, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCurrentClockFreqs()
}

func (Interface) DeviceGetCurrentClocksEventReasons(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCurrentClocksEventReasons()
}

func (Interface) DeviceGetCurrentClocksThrottleReasons(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCurrentClocksThrottleReasons()
}

func (Interface) DeviceGetDecoderUtilization(a0 nvml.Device) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDecoderUtilization()
}

func (Interface) DeviceGetDefaultApplicationsClock(a0 nvml.Device, a1 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDefaultApplicationsClock(a1)
}

func (Interface) DeviceGetDefaultEccMode(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDefaultEccMode()
}

func (Interface) DeviceGetDetailedEccErrors(a0 nvml.Device, a1 nvml.MemoryErrorType, a2 nvml.EccCounterType) (r0 nvml.EccErrorCounts, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDetailedEccErrors(a1, a2)
}

func (Interface) DeviceGetDeviceHandleFromMigDeviceHandle(a0 nvml.Device) (r0 nvml.Device, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDeviceHandleFromMigDeviceHandle()
}

func (Interface) DeviceGetDisplayActive(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDisplayActive()
}

func (Interface) DeviceGetDisplayMode(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDisplayMode()
}

func (Interface) DeviceGetDramEncryptionMode(a0 nvml.Device) (r0 nvml.DramEncryptionInfo, r1 nvml.DramEncryptionInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDramEncryptionMode()
}

func (Interface) DeviceGetDriverModel(a0 nvml.Device) (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDriverModel()
}

func (Interface) DeviceGetDriverModel_v2(a0 nvml.Device) (r0 nvml.DriverModel, r1 nvml.DriverModel, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDriverModel_v2()
}

func (Interface) DeviceGetDynamicPstatesInfo(a0 nvml.Device) (r0 nvml.GpuDynamicPstatesInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetDynamicPstatesInfo()
}

func (Interface) DeviceGetEccMode(a0 nvml.Device) (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEccMode()
}

func (Interface) DeviceGetEncoderCapacity(a0 nvml.Device, a1 nvml.EncoderType) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEncoderCapacity(a1)
}

func (Interface) DeviceGetEncoderSessions(a0 nvml.Device) (r0 []nvml.EncoderSessionInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEncoderSessions()
}

func (Interface) DeviceGetEncoderStats(a0 nvml.Device) (r0 int, r1 uint32, r2 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEncoderStats()
}

func (Interface) DeviceGetEncoderUtilization(a0 nvml.Device) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEncoderUtilization()
}

func (Interface) DeviceGetEnforcedPowerLimit(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetEnforcedPowerLimit()
}

func (Interface) DeviceGetFBCSessions(a0 nvml.Device) (r0 []nvml.FBCSessionInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFBCSessions()
}

func (Interface) DeviceGetFBCStats(a0 nvml.Device) (r0 nvml.FBCStats, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFBCStats()
}

func (Interface) DeviceGetFanControlPolicy_v2(a0 nvml.Device, a1 int) (r0 nvml.FanControlPolicy, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFanControlPolicy_v2(a1)
}

func (Interface) DeviceGetFanSpeed(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFanSpeed()
}

func (Interface) DeviceGetFanSpeedRPM(a0 nvml.Device) (r0 nvml.FanSpeedInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFanSpeedRPM()
}

func (Interface) DeviceGetFanSpeed_v2(a0 nvml.Device, a1 int) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFanSpeed_v2(a1)
}

func (Interface) DeviceGetFieldValues(a0 nvml.Device, a1 []nvml.FieldValue) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetFieldValues(a1)
}

func (Interface) DeviceGetGpcClkMinMaxVfOffset(a0 nvml.Device) (r0 int, r1 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpcClkMinMaxVfOffset()
}

func (Interface) DeviceGetGpcClkVfOffset(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpcClkVfOffset()
}

func (Interface) DeviceGetGpuFabricInfo(a0 nvml.Device) (r0 nvml.GpuFabricInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuFabricInfo()
}

func (Interface) DeviceGetGpuFabricInfoV(a0 nvml.Device) (r0 nvml.GpuFabricInfoHandler) { return }

func (Interface) DeviceGetGpuFabricInfo_v4(a0 nvml.Device) (r0 nvml.GpuFabricInfo_v4, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuFabricInfo_v4()
}

func (Interface) DeviceGetGpuFabricInfo_v5(a0 nvml.Device) (r0 nvml.GpuFabricInfo_v5, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuFabricInfo_v5()
}

func (Interface) DeviceGetGpuInstanceById(a0 nvml.Device, a1 int) (r0 nvml.GpuInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstanceById(a1)
}

func (Interface) DeviceGetGpuInstanceId(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstanceId()
}

func (Interface) DeviceGetGpuInstancePossiblePlacements(a0 nvml.Device, a1 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstancePlacement, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstancePossiblePlacements(a1)
}

func (Interface) DeviceGetGpuInstanceProfileInfo(a0 nvml.Device, a1 int) (r0 nvml.GpuInstanceProfileInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstanceProfileInfo(a1)
}

func (Interface) DeviceGetGpuInstanceProfileInfoByIdV(a0 nvml.Device, a1 int) (r0 nvml.GpuInstanceProfileInfoByIdHandler) {
	return
}

func (Interface) DeviceGetGpuInstanceProfileInfoV(a0 nvml.Device, a1 int) (r0 nvml.GpuInstanceProfileInfoHandler) {
	return
}

func (Interface) DeviceGetGpuInstanceRemainingCapacity(a0 nvml.Device, a1 *nvml.GpuInstanceProfileInfo) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstanceRemainingCapacity(a1)
}

func (Interface) DeviceGetGpuInstances(a0 nvml.Device, a1 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuInstances(a1)
}

func (Interface) DeviceGetGpuMaxPcieLinkGeneration(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuMaxPcieLinkGeneration()
}

func (Interface) DeviceGetGpuOperationMode(a0 nvml.Device) (r0 nvml.GpuOperationMode, r1 nvml.GpuOperationMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuOperationMode()
}

func (Interface) DeviceGetGpuUptime_v1(a0 nvml.Device) (r0 nvml.GpuUptime_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuUptime_v1()
}

func (Interface) DeviceGetGraphicsRunningProcesses(a0 nvml.Device) (r0 []nvml.ProcessInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGraphicsRunningProcesses()
}

func (Interface) DeviceGetGridLicensableFeatures(a0 nvml.Device) (r0 nvml.GridLicensableFeatures, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGridLicensableFeatures()
}

func (Interface) DeviceGetGspFirmwareMode(a0 nvml.Device) (r0 bool, r1 bool, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGspFirmwareMode()
}

func (Interface) DeviceGetGspFirmwareVersion(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGspFirmwareVersion()
}

func (Interface) DeviceGetHandleByIndex(a0 int) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceGetHandleByPciBusId(a0 string) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceGetHandleBySerial(a0 string) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceGetHandleByUUID(a0 string) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceGetHandleByUUIDV(a0 *nvml.UUID) (r0 nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceGetHostVgpuMode(a0 nvml.Device) (r0 nvml.HostVgpuMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetHostVgpuMode()
}

func (Interface) DeviceGetHostname_v1(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetHostname_v1()
}

func (Interface) DeviceGetIndex(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetIndex()
}

func (Interface) DeviceGetInforomConfigurationChecksum(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetInforomConfigurationChecksum()
}

func (Interface) DeviceGetInforomImageVersion(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetInforomImageVersion()
}

func (Interface) DeviceGetInforomVersion(a0 nvml.Device, a1 nvml.InforomObject) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetInforomVersion(a1)
}

func (Interface) DeviceGetIrqNum(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetIrqNum()
}

func (Interface) DeviceGetJpgUtilization(a0 nvml.Device) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetJpgUtilization()
}

func (Interface) DeviceGetLastBBXFlushTime(a0 nvml.Device) (r0 uint64, r1 uint, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetLastBBXFlushTime()
}

func (Interface) DeviceGetMPSComputeRunningProcesses(a0 nvml.Device) (r0 []nvml.ProcessInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMPSComputeRunningProcesses()
}

func (Interface) DeviceGetMarginTemperature(a0 nvml.Device) (r0 nvml.MarginTemperature, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMarginTemperature()
}

func (Interface) DeviceGetMaxClockInfo(a0 nvml.Device, a1 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMaxClockInfo(a1)
}

func (Interface) DeviceGetMaxCustomerBoostClock(a0 nvml.Device, a1 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMaxCustomerBoostClock(a1)
}

func (Interface) DeviceGetMaxMigDeviceCount(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMaxMigDeviceCount()
}

func (Interface) DeviceGetMaxPcieLinkGeneration(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMaxPcieLinkGeneration()
}

func (Interface) DeviceGetMaxPcieLinkWidth(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMaxPcieLinkWidth()
}

func (Interface) DeviceGetMemClkMinMaxVfOffset(a0 nvml.Device) (r0 int, r1 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemClkMinMaxVfOffset()
}

func (Interface) DeviceGetMemClkVfOffset(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemClkVfOffset()
}

func (Interface) DeviceGetMemoryAffinity(a0 nvml.Device, a1 int, a2 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryAffinity(a1, a2)
}

func (Interface) DeviceGetMemoryBusWidth(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryBusWidth()
}

func (Interface) DeviceGetMemoryErrorCounter(a0 nvml.Device, a1 nvml.MemoryErrorType, a2 nvml.EccCounterType, a3 nvml.MemoryLocation) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryErrorCounter(a1, a2, a3)
}

func (Interface) DeviceGetMemoryInfo(a0 nvml.Device) (r0 nvml.Memory, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryInfo()
}

func (Interface) DeviceGetMemoryInfo_v2(a0 nvml.Device) (r0 nvml.Memory_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryInfo_v2()
}

func (Interface) DeviceGetMemoryLimits_v1(a0 nvml.Device, a1 string) (r0 nvml.MemoryLimits_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMemoryLimits_v1(a1)
}

func (Interface) DeviceGetMigDeviceHandleByIndex(a0 nvml.Device, a1 int) (r0 nvml.Device, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMigDeviceHandleByIndex(a1)
}

func (Interface) DeviceGetMigMode(a0 nvml.Device) (r0 int, r1 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMigMode()
}

func (Interface) DeviceGetMinMaxClockOfPState(a0 nvml.Device, a1 nvml.ClockType, a2 nvml.Pstates) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMinMaxClockOfPState(a1, a2)
}

func (Interface) DeviceGetMinMaxFanSpeed(a0 nvml.Device) (r0 int, r1 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMinMaxFanSpeed()
}

func (Interface) DeviceGetMinorNumber(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMinorNumber()
}

func (Interface) DeviceGetModuleId(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetModuleId()
}

func (Interface) DeviceGetMultiGpuBoard(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetMultiGpuBoard()
}

func (Interface) DeviceGetName(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetName()
}

func (Interface) DeviceGetNumFans(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNumFans()
}

func (Interface) DeviceGetNumGpuCores(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNumGpuCores()
}

func (Interface) DeviceGetNumaNodeId(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNumaNodeId()
}

func (Interface) DeviceGetNvLinkCapability(a0 nvml.Device, a1 int, a2 nvml.NvLinkCapability) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkCapability(a1, a2)
}

func (Interface) DeviceGetNvLinkErrorCounter(a0 nvml.Device, a1 int, a2 nvml.NvLinkErrorCounter) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkErrorCounter(a1, a2)
}

func (Interface) DeviceGetNvLinkInfo(a0 nvml.Device) (r0 nvml.NvLinkInfoHandler) { return }

func (Interface) DeviceGetNvLinkInfo_v3(a0 nvml.Device) (r0 nvml.NvLinkInfo_v3, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkInfo_v3()
}

func (Interface) DeviceGetNvLinkRemoteDeviceType(a0 nvml.Device, a1 int) (r0 nvml.IntNvLinkDeviceType, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkRemoteDeviceType(a1)
}

func (Interface) DeviceGetNvLinkRemotePciInfo(a0 nvml.Device, a1 int) (r0 nvml.PciInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkRemotePciInfo(a1)
}

func (Interface) DeviceGetNvLinkState(a0 nvml.Device, a1 int) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkState(a1)
}

func (Interface) DeviceGetNvLinkTelemetrySamples_v1(a0 nvml.Device, a1 nvml.NvlinkTelemetrySamples_v1) (r0 nvml.NvlinkTelemetrySamples_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkTelemetrySamples_v1(a1)
}

func (Interface) DeviceGetNvLinkUtilizationControl(a0 nvml.Device, a1 int, a2 int) (r0 nvml.NvLinkUtilizationControl, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkUtilizationControl(a1, a2)
}

func (Interface) DeviceGetNvLinkUtilizationCounter(a0 nvml.Device, a1 int, a2 int) (r0 uint64, r1 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkUtilizationCounter(a1, a2)
}

func (Interface) DeviceGetNvLinkVersion(a0 nvml.Device, a1 int) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvLinkVersion(a1)
}

func (Interface) DeviceGetNvlinkBwMode(a0 nvml.Device) (r0 nvml.NvlinkGetBwMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvlinkBwMode()
}

func (Interface) DeviceGetNvlinkNvlePrivateInfo_v1(a0 nvml.Device) (r0 nvml.NvlinkNvlePrivateInfo_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvlinkNvlePrivateInfo_v1()
}

func (Interface) DeviceGetNvlinkRemapTableInfo_v1(a0 nvml.Device) (r0 nvml.NvlinkGetRemapTableInfo_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvlinkRemapTableInfo_v1()
}

func (Interface) DeviceGetNvlinkSupportedBwModes(a0 nvml.Device) (r0 nvml.NvlinkSupportedBwModes, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetNvlinkSupportedBwModes()
}

func (Interface) DeviceGetOfaUtilization(a0 nvml.Device) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetOfaUtilization()
}

func (Interface) DeviceGetP2PStatus(a0 nvml.Device, a1 nvml.Device, a2 nvml.GpuP2PCapsIndex) (r0 nvml.GpuP2PStatus, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetP2PStatus(a1, a2)
}

func (Interface) DeviceGetPciInfo(a0 nvml.Device) (r0 nvml.PciInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPciInfo()
}

func (Interface) DeviceGetPciInfoExt(a0 nvml.Device) (r0 nvml.PciInfoExt, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPciInfoExt()
}

func (Interface) DeviceGetPcieLinkMaxSpeed(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPcieLinkMaxSpeed()
}

func (Interface) DeviceGetPcieReplayCounter(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPcieReplayCounter()
}

func (Interface) DeviceGetPcieSpeed(a0 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPcieSpeed()
}

func (Interface) DeviceGetPcieThroughput(a0 nvml.Device, a1 nvml.PcieUtilCounter) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPcieThroughput(a1)
}

func (Interface) DeviceGetPdi(a0 nvml.Device) (r0 nvml.Pdi, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPdi()
}

func (Interface) DeviceGetPerformanceModes(a0 nvml.Device) (r0 nvml.DevicePerfModes, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPerformanceModes()
}

func (Interface) DeviceGetPerformanceState(a0 nvml.Device) (r0 nvml.Pstates, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPerformanceState()
}

func (Interface) DeviceGetPersistenceMode(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPersistenceMode()
}

func (Interface) DeviceGetPgpuMetadataString(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPgpuMetadataString()
}

func (Interface) DeviceGetPlatformInfo(a0 nvml.Device) (r0 nvml.PlatformInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPlatformInfo()
}

func (Interface) DeviceGetPowerManagementDefaultLimit(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerManagementDefaultLimit()
}

func (Interface) DeviceGetPowerManagementLimit(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerManagementLimit()
}

func (Interface) DeviceGetPowerManagementLimitConstraints(a0 nvml.Device) (r0 uint32, r1 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerManagementLimitConstraints()
}

func (Interface) DeviceGetPowerManagementMode(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerManagementMode()
}

func (Interface) DeviceGetPowerMizerMode_v1(a0 nvml.Device) (r0 nvml.DevicePowerMizerModes_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerMizerMode_v1()
}

func (Interface) DeviceGetPowerSource(a0 nvml.Device) (r0 nvml.PowerSource, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerSource()
}

func (Interface) DeviceGetPowerState(a0 nvml.Device) (r0 nvml.Pstates, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerState()
}

func (Interface) DeviceGetPowerUsage(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetPowerUsage()
}

func (Interface) DeviceGetProcessUtilization(a0 nvml.Device, a1 uint64) (r0 []nvml.ProcessUtilizationSample, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetProcessUtilization(a1)
}

func (Interface) DeviceGetProcessesUtilizationInfo(a0 nvml.Device) (r0 nvml.ProcessesUtilizationInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetProcessesUtilizationInfo()
}

func (Interface) DeviceGetRemappedRows(a0 nvml.Device) (r0 int, r1 int, r2 bool, r3 bool, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRemappedRows()
}

func (Interface) DeviceGetRemappedRows_v2(a0 nvml.Device) (r0 nvml.RemappedRowsInfo_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRemappedRows_v2()
}

func (Interface) DeviceGetRepairStatus(a0 nvml.Device) (r0 nvml.RepairStatus, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRepairStatus()
}

func (Interface) DeviceGetRetiredPages(a0 nvml.Device, a1 nvml.PageRetirementCause) (r0 []uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRetiredPages(a1)
}

func (Interface) DeviceGetRetiredPagesPendingStatus(a0 nvml.Device) (r0 nvml.EnableState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRetiredPagesPendingStatus()
}

func (Interface) DeviceGetRetiredPages_v2(a0 nvml.Device, a1 nvml.PageRetirementCause) (r0 []uint64, r1 []uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRetiredPages_v2(a1)
}

func (Interface) DeviceGetRowRemapperHistogram(a0 nvml.Device) (r0 nvml.RowRemapperHistogramValues, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRowRemapperHistogram()
}

func (Interface) DeviceGetRunningProcessDetailList(a0 nvml.Device) (r0 nvml.ProcessDetailList, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetRunningProcessDetailList()
}

func (Interface) DeviceGetSamples(a0 nvml.Device, a1 nvml.SamplingType, a2 uint64) (r0 nvml.ValueType, r1 []nvml.Sample, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSamples(a1, a2)
}

func (Interface) DeviceGetSerial(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSerial()
}

func (Interface) DeviceGetSramEccErrorStatus(a0 nvml.Device) (r0 nvml.EccSramErrorStatus, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSramEccErrorStatus()
}

func (Interface) DeviceGetSramUniqueUncorrectedEccErrorCounts(a0 nvml.Device, a1 *nvml.EccSramUniqueUncorrectedErrorCounts) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSramUniqueUncorrectedEccErrorCounts(a1)
}

func (Interface) DeviceGetSupportedClocksEventReasons(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedClocksEventReasons()
}

func (Interface) DeviceGetSupportedClocksThrottleReasons(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedClocksThrottleReasons()
}

func (Interface) DeviceGetSupportedEventTypes(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedEventTypes()
}

func (Interface) DeviceGetSupportedGraphicsClocks(a0 nvml.Device, a1 int) (r0 []uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedGraphicsClocks(a1)
}

func (Interface) DeviceGetSupportedMemoryClocks(a0 nvml.Device) (r0 []uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedMemoryClocks()
}

func (Interface) DeviceGetSupportedPerformanceStates(a0 nvml.Device) (r0 []nvml.Pstates, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedPerformanceStates()
}

func (Interface) DeviceGetSupportedVgpus(a0 nvml.Device) (r0 []nvml.VgpuTypeId, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetSupportedVgpus()
}

func (Interface) DeviceGetTargetFanSpeed(a0 nvml.Device, a1 int) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTargetFanSpeed(a1)
}

func (Interface) DeviceGetTemperature(a0 nvml.Device, a1 nvml.TemperatureSensors) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTemperature(a1)
}

func (Interface) DeviceGetTemperatureThreshold(a0 nvml.Device, a1 nvml.TemperatureThresholds) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTemperatureThreshold(a1)
}

func (Interface) DeviceGetTemperatureV(a0 nvml.Device) (r0 nvml.TemperatureHandler) { return }

func (Interface) DeviceGetThermalSettings(a0 nvml.Device, a1 uint32) (r0 nvml.GpuThermalSettings, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetThermalSettings(a1)
}

func (Interface) DeviceGetTopologyCommonAncestor(a0 nvml.Device, a1 nvml.Device) (r0 nvml.GpuTopologyLevel, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTopologyCommonAncestor(a1)
}

func (Interface) DeviceGetTopologyNearestGpus(a0 nvml.Device, a1 nvml.GpuTopologyLevel) (r0 []nvml.Device, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTopologyNearestGpus(a1)
}

func (Interface) DeviceGetTotalEccErrors(a0 nvml.Device, a1 nvml.MemoryErrorType, a2 nvml.EccCounterType) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTotalEccErrors(a1, a2)
}

func (Interface) DeviceGetTotalEnergyConsumption(a0 nvml.Device) (r0 uint64, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetTotalEnergyConsumption()
}

func (Interface) DeviceGetUUID(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetUUID()
}

func (Interface) DeviceGetUnrepairableMemoryFlag_v1(a0 nvml.Device) (r0 nvml.UnrepairableMemoryStatus_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetUnrepairableMemoryFlag_v1()
}

func (Interface) DeviceGetUtilizationRates(a0 nvml.Device) (r0 nvml.Utilization, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetUtilizationRates()
}

func (Interface) DeviceGetVbiosVersion(a0 nvml.Device) (r0 string, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVbiosVersion()
}

func (Interface) DeviceGetVgpuCapabilities(a0 nvml.Device, a1 nvml.DeviceVgpuCapability) (r0 bool, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuCapabilities(a1)
}

func (Interface) DeviceGetVgpuHeterogeneousMode(a0 nvml.Device) (r0 nvml.VgpuHeterogeneousMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuHeterogeneousMode()
}

func (Interface) DeviceGetVgpuInstancesUtilizationInfo(a0 nvml.Device) (r0 nvml.VgpuInstancesUtilizationInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuInstancesUtilizationInfo()
}

func (Interface) DeviceGetVgpuMetadata(a0 nvml.Device) (r0 nvml.VgpuPgpuMetadata, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuMetadata()
}

func (Interface) DeviceGetVgpuProcessUtilization(a0 nvml.Device, a1 uint64) (r0 []nvml.VgpuProcessUtilizationSample, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuProcessUtilization(a1)
}

func (Interface) DeviceGetVgpuProcessesUtilizationInfo(a0 nvml.Device) (r0 nvml.VgpuProcessesUtilizationInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuProcessesUtilizationInfo()
}

func (Interface) DeviceGetVgpuSchedulerCapabilities(a0 nvml.Device) (r0 nvml.VgpuSchedulerCapabilities, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerCapabilities()
}

func (Interface) DeviceGetVgpuSchedulerLog(a0 nvml.Device) (r0 nvml.VgpuSchedulerLog, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerLog()
}

func (Interface) DeviceGetVgpuSchedulerLog_v2(a0 nvml.Device, a1 nvml.VgpuSchedulerLogInfo_v2) (r0 nvml.VgpuSchedulerLogInfo_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerLog_v2(a1)
}

func (Interface) DeviceGetVgpuSchedulerState(a0 nvml.Device) (r0 nvml.VgpuSchedulerGetState, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerState()
}

func (Interface) DeviceGetVgpuSchedulerState_v2(a0 nvml.Device, a1 nvml.VgpuSchedulerStateInfo_v2) (r0 nvml.VgpuSchedulerStateInfo_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerState_v2(a1)
}

func (Interface) DeviceGetVgpuTypeCreatablePlacements(a0 nvml.Device, a1 nvml.VgpuTypeId) (r0 nvml.VgpuPlacementList, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuTypeCreatablePlacements(a1)
}

func (Interface) DeviceGetVgpuTypeSupportedPlacements(a0 nvml.Device, a1 nvml.VgpuTypeId) (r0 nvml.VgpuPlacementList, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuTypeSupportedPlacements(a1)
}

func (Interface) DeviceGetVgpuUtilization(a0 nvml.Device, a1 uint64) (r0 nvml.ValueType, r1 []nvml.VgpuInstanceUtilizationSample, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuUtilization(a1)
}

func (Interface) DeviceGetViolationStatus(a0 nvml.Device, a1 nvml.PerfPolicyType) (r0 nvml.ViolationTime, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetViolationStatus(a1)
}

func (Interface) DeviceGetVirtualizationMode(a0 nvml.Device) (r0 nvml.GpuVirtualizationMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVirtualizationMode()
}

func (Interface) DeviceIsMigDeviceHandle(a0 nvml.Device) (r0 bool, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.IsMigDeviceHandle()
}

func (Interface) DeviceLockNvlinkRemapTable_v1(a0 nvml.Device, a1 *nvml.NvlinkLockRemapTable_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.LockNvlinkRemapTable_v1(a1)
}

func (Interface) DeviceModifyDrainState(a0 *nvml.PciInfo, a1 nvml.EnableState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceOnSameBoard(a0 nvml.Device, a1 nvml.Device) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.OnSameBoard(a1)
}

func (Interface) DevicePerfMetricsGetSamples_v1(a0 nvml.Device) (r0 nvml.PerfMetricsSamples_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.PerfMetricsGetSamples_v1()
}

func (Interface) DevicePowerSmoothingActivatePresetProfile(a0 nvml.Device, a1 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.PowerSmoothingActivatePresetProfile(a1)
}

func (Interface) DevicePowerSmoothingSetState(a0 nvml.Device, a1 *nvml.PowerSmoothingState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.PowerSmoothingSetState(a1)
}

func (Interface) DevicePowerSmoothingUpdatePresetProfileParam(a0 nvml.Device, a1 *nvml.PowerSmoothingProfile) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.PowerSmoothingUpdatePresetProfileParam(a1)
}

func (Interface) DeviceQueryDrainState(a0 *nvml.PciInfo) (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceReadPRMCounters_v1(a0 nvml.Device, a1 []nvml.PRMCounterId, a2 int) (r0 []nvml.PRMCounter_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ReadPRMCounters_v1(a1, a2)
}

func (Interface) DeviceReadWritePRM_v1(a0 nvml.Device, a1 *nvml.PRMTLV_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ReadWritePRM_v1(a1)
}

func (Interface) DeviceRegisterEvents(a0 nvml.Device, a1 uint64, a2 nvml.EventSet) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.RegisterEvents(a1, a2)
}

func (Interface) DeviceRemoveGpu(a0 *nvml.PciInfo) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceRemoveGpu_v2(a0 *nvml.PciInfo, a1 nvml.DetachGpuState, a2 nvml.PcieLinkState) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) DeviceResetApplicationsClocks(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ResetApplicationsClocks()
}

func (Interface) DeviceResetGpuLockedClocks(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ResetGpuLockedClocks()
}

func (Interface) DeviceResetMemoryLockedClocks(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ResetMemoryLockedClocks()
}

func (Interface) DeviceResetNvLinkErrorCounters(a0 nvml.Device, a1 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ResetNvLinkErrorCounters(a1)
}

func (Interface) DeviceResetNvLinkUtilizationCounter(a0 nvml.Device, a1 int, a2 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ResetNvLinkUtilizationCounter(a1, a2)
}

func (Interface) DeviceSetAPIRestriction(a0 nvml.Device, a1 nvml.RestrictedAPI, a2 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetAPIRestriction(a1, a2)
}

func (Interface) DeviceSetAccountingMode(a0 nvml.Device, a1 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetAccountingMode(a1)
}

func (Interface) DeviceSetAdaptiveTgpMode_v1(a0 nvml.Device, a1 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetAdaptiveTgpMode_v1(a1)
}

func (Interface) DeviceSetApplicationsClocks(a0 nvml.Device, a1 uint32, a2 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetApplicationsClocks(a1, a2)
}

func (Interface) DeviceSetAutoBoostedClocksEnabled(a0 nvml.Device, a1 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetAutoBoostedClocksEnabled(a1)
}

func (Interface) DeviceSetClockOffsets(a0 nvml.Device, a1 nvml.ClockOffset) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetClockOffsets(a1)
}

func (Interface) DeviceSetComputeMode(a0 nvml.Device, a1 nvml.ComputeMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetComputeMode(a1)
}

func (Interface) DeviceSetConfComputeUnprotectedMemSize(a0 nvml.Device, a1 uint64) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetConfComputeUnprotectedMemSize(a1)
}

func (Interface) DeviceSetCpuAffinity(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetCpuAffinity()
}

func (Interface) DeviceSetDefaultAutoBoostedClocksEnabled(a0 nvml.Device, a1 nvml.EnableState, a2 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetDefaultAutoBoostedClocksEnabled(a1, a2)
}

func (Interface) DeviceSetDefaultFanSpeed_v2(a0 nvml.Device, a1 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetDefaultFanSpeed_v2(a1)
}

func (Interface) DeviceSetDramEncryptionMode(a0 nvml.Device, a1 *nvml.DramEncryptionInfo) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetDramEncryptionMode(a1)
}

func (Interface) DeviceSetDriverModel(a0 nvml.Device, a1 nvml.DriverModel, a2 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetDriverModel(a1, a2)
}

func (Interface) DeviceSetEccMode(a0 nvml.Device, a1 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetEccMode(a1)
}

func (Interface) DeviceSetFanControlPolicy(a0 nvml.Device, a1 int, a2 nvml.FanControlPolicy) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetFanControlPolicy(a1, a2)
}

func (Interface) DeviceSetFanSpeed_v2(a0 nvml.Device, a1 int, a2 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetFanSpeed_v2(a1, a2)
}

func (Interface) DeviceSetGpcClkVfOffset(a0 nvml.Device, a1 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetGpcClkVfOffset(a1)
}

func (Interface) DeviceSetGpuLockedClocks(a0 nvml.Device, a1 uint32, a2 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetGpuLockedClocks(a1, a2)
}

func (Interface) DeviceSetGpuOperationMode(a0 nvml.Device, a1 nvml.GpuOperationMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetGpuOperationMode(a1)
}

func (Interface) DeviceSetHostname_v1(a0 nvml.Device, a1 string) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetHostname_v1(a1)
}

func (Interface) DeviceSetMemClkVfOffset(a0 nvml.Device, a1 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetMemClkVfOffset(a1)
}

func (Interface) DeviceSetMemoryLimits_v1(a0 nvml.Device, a1 string, a2 uint64, a3 uint64) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetMemoryLimits_v1(a1, a2, a3)
}

func (Interface) DeviceSetMemoryLockedClocks(a0 nvml.Device, a1 uint32, a2 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetMemoryLockedClocks(a1, a2)
}

func (Interface) DeviceSetMigMode(a0 nvml.Device, a1 int) (r0 nvml.Return, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetMigMode(a1)
}

func (Interface) DeviceSetNvLinkDeviceLowPowerThreshold(a0 nvml.Device, a1 *nvml.NvLinkPowerThres) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetNvLinkDeviceLowPowerThreshold(a1)
}

func (Interface) DeviceSetNvLinkUtilizationControl(a0 nvml.Device, a1 int, a2 int, a3 *nvml.NvLinkUtilizationControl, a4 bool) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetNvLinkUtilizationControl(a1, a2, a3, a4)
}

func (Interface) DeviceSetNvlinkBwMode(a0 nvml.Device, a1 *nvml.NvlinkSetBwMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetNvlinkBwMode(a1)
}

func (Interface) DeviceSetNvlinkBwModeAsync_v1(a0 nvml.Device, a1 *nvml.NvlinkSetBwModeAsync_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetNvlinkBwModeAsync_v1(a1)
}

func (Interface) DeviceSetNvlinkNvleReady_v1(a0 nvml.Device, a1 *nvml.NvlinkSetNvleReady_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetNvlinkNvleReady_v1(a1)
}

func (Interface) DeviceSetPersistenceMode(a0 nvml.Device, a1 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetPersistenceMode(a1)
}

func (Interface) DeviceSetPowerManagementLimit(a0 nvml.Device, a1 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetPowerManagementLimit(a1)
}

func (Interface) DeviceSetPowerManagementLimit_v2(a0 nvml.Device, a1 *nvml.PowerValue_v2) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetPowerManagementLimit_v2(a1)
}

func (Interface) DeviceSetRusdSettings_v1(a0 nvml.Device, a1 nvml.RusdSettings_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetRusdSettings_v1(a1)
}

func (Interface) DeviceSetTemperatureThreshold(a0 nvml.Device, a1 nvml.TemperatureThresholds, a2 int) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetTemperatureThreshold(a1, a2)
}

func (Interface) DeviceSetVgpuCapabilities(a0 nvml.Device, a1 nvml.DeviceVgpuCapability, a2 nvml.EnableState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuCapabilities(a1, a2)
}

func (Interface) DeviceSetVgpuHeterogeneousMode(a0 nvml.Device, a1 nvml.VgpuHeterogeneousMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuHeterogeneousMode(a1)
}

func (Interface) DeviceSetVgpuSchedulerState(a0 nvml.Device, a1 *nvml.VgpuSchedulerSetState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuSchedulerState(a1)
}

func (Interface) DeviceSetVgpuSchedulerState_v2(a0 nvml.Device, a1 *nvml.VgpuSchedulerState_v2) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuSchedulerState_v2(a1)
}

func (Interface) DeviceSetVirtualizationMode(a0 nvml.Device, a1 nvml.GpuVirtualizationMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVirtualizationMode(a1)
}

func (Interface) DeviceSetupNvlinkNvleEncryptionKey_v1(a0 nvml.Device, a1 *nvml.NvlinkSetupNvleEncryptionKey_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetupNvlinkNvleEncryptionKey_v1(a1)
}

func (Interface) DeviceValidateInforom(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.ValidateInforom()
}

func (Interface) DeviceVgpuForceGspUnload(a0 nvml.Device) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.VgpuForceGspUnload()
}

func (Interface) DeviceWorkloadPowerProfileClearRequestedProfiles(a0 nvml.Device, a1 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.WorkloadPowerProfileClearRequestedProfiles(a1)
}

func (Interface) DeviceWorkloadPowerProfileGetCurrentProfiles(a0 nvml.Device) (r0 nvml.WorkloadPowerProfileCurrentProfiles, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.WorkloadPowerProfileGetCurrentProfiles()
}

func (Interface) DeviceWorkloadPowerProfileGetProfilesInfo(a0 nvml.Device) (r0 nvml.WorkloadPowerProfileProfilesInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.WorkloadPowerProfileGetProfilesInfo()
}

func (Interface) DeviceWorkloadPowerProfileSetRequestedProfiles(a0 nvml.Device, a1 *nvml.WorkloadPowerProfileRequestedProfiles) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.WorkloadPowerProfileSetRequestedProfiles(a1)
}

func (Interface) DeviceWorkloadPowerProfileUpdateProfiles_v1(a0 nvml.Device, a1 nvml.PowerProfileOperation, a2 []nvml.PowerProfileType) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.WorkloadPowerProfileUpdateProfiles_v1(a1, a2)
}

func (Interface) ErrorString(a0 nvml.Return) (r0 string) { return }

func (Interface) EventSetCreate() (r0 nvml.EventSet, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) EventSetFree(a0 nvml.EventSet) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.Free()
}

func (Interface) EventSetGetContextCount_v1(a0 nvml.EventSet) (r0 nvml.GetContextCount_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetContextCount_v1()
}

func (Interface) EventSetGetContextData_v1(a0 nvml.EventSet, a1 nvml.GetContextData_v1) (r0 nvml.GetContextData_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetContextData_v1(a1)
}

func (Interface) EventSetGetContextInfo_v1(a0 nvml.EventSet, a1 uint32) (r0 nvml.GetContextInfo_v1, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetContextInfo_v1(a1)
}

func (Interface) EventSetGetGpuOperationalEventContextLegacyXid_v1(a0 nvml.EventSet, a1 uint32) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetGpuOperationalEventContextLegacyXid_v1(a1)
}

func (Interface) EventSetRegisterGpuOperationalEvents_v1(a0 nvml.EventSet, a1 *nvml.GpuOperationalEventConfig_v1) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.RegisterGpuOperationalEvents_v1(a1)
}

func (Interface) EventSetWait(a0 nvml.EventSet, a1 uint32) (r0 nvml.EventData, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.Wait(a1)
}

func (Interface) EventSetWait_v3(a0 nvml.EventSet, a1 uint32) (r0 nvml.EventSetWaitData_v3, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.Wait_v3(a1)
}

func (Interface) Extensions() (r0 nvml.ExtendedInterface) { return }

func (Interface) GetExcludedDeviceCount() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GetExcludedDeviceInfoByIndex(a0 int) (r0 nvml.ExcludedDeviceInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GetVgpuCompatibility(a0 *nvml.VgpuMetadata, a1 *nvml.VgpuPgpuMetadata) (r0 nvml.VgpuPgpuCompatibility, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GetVgpuDriverCapabilities(a0 nvml.VgpuDriverCapability) (r0 bool, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GetVgpuVersion() (r0 nvml.VgpuVersion, r1 nvml.VgpuVersion, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GpmMetricsGet(a0 *nvml.GpmMetricsGetType) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GpmMetricsGetV(a0 *nvml.GpmMetricsGetType) (r0 nvml.GpmMetricsGetVType) { return }

func (Interface) GpmMigSampleGet(a0 nvml.Device, a1 int, a2 nvml.GpmSample) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GpmMigSampleGet(a1, a2)
}

func (Interface) GpmQueryDeviceSupport(a0 nvml.Device) (r0 nvml.GpmSupport, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GpmQueryDeviceSupport()
}

func (Interface) GpmQueryDeviceSupportV(a0 nvml.Device) (r0 nvml.GpmSupportV) { return }

func (Interface) GpmQueryIfStreamingEnabled(a0 nvml.Device) (r0 uint32, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GpmQueryIfStreamingEnabled()
}

func (Interface) GpmSampleAlloc() (r0 nvml.GpmSample, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GpmSampleFree(a0 nvml.GpmSample) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) GpmSampleGet(a0 nvml.Device, a1 nvml.GpmSample) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GpmSampleGet(a1)
}

func (Interface) GpmSetStreamingEnabled(a0 nvml.Device, a1 uint32) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GpmSetStreamingEnabled(a1)
}

func (Interface) GpuInstanceCreateComputeInstance(a0 nvml.GpuInstance, a1 *nvml.ComputeInstanceProfileInfo) (r0 nvml.ComputeInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.CreateComputeInstance(a1)
}

func (Interface) GpuInstanceCreateComputeInstanceWithPlacement(a0 nvml.GpuInstance, a1 *nvml.ComputeInstanceProfileInfo, a2 *nvml.ComputeInstancePlacement) (r0 nvml.ComputeInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.CreateComputeInstanceWithPlacement(a1, a2)
}

func (Interface) GpuInstanceDestroy(a0 nvml.GpuInstance) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.Destroy()
}

func (Interface) GpuInstanceGetActiveVgpus(a0 nvml.GpuInstance) (r0 nvml.ActiveVgpuInstanceInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetActiveVgpus()
}

func (Interface) GpuInstanceGetComputeInstanceById(a0 nvml.GpuInstance, a1 int) (r0 nvml.ComputeInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstanceById(a1)
}

func (Interface) GpuInstanceGetComputeInstancePossiblePlacements(a0 nvml.GpuInstance, a1 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstancePlacement, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstancePossiblePlacements(a1)
}

func (Interface) GpuInstanceGetComputeInstanceProfileInfo(a0 nvml.GpuInstance, a1 int, a2 int) (r0 nvml.ComputeInstanceProfileInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstanceProfileInfo(a1, a2)
}

func (Interface) GpuInstanceGetComputeInstanceProfileInfoV(a0 nvml.GpuInstance, a1 int, a2 int) (r0 nvml.ComputeInstanceProfileInfoHandler) {
	return
}

func (Interface) GpuInstanceGetComputeInstanceRemainingCapacity(a0 nvml.GpuInstance, a1 *nvml.ComputeInstanceProfileInfo) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstanceRemainingCapacity(a1)
}

func (Interface) GpuInstanceGetComputeInstances(a0 nvml.GpuInstance, a1 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstance, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetComputeInstances(a1)
}

func (Interface) GpuInstanceGetCreatableVgpus(a0 nvml.GpuInstance) (r0 nvml.VgpuTypeIdInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetCreatableVgpus()
}

func (Interface) GpuInstanceGetInfo(a0 nvml.GpuInstance) (r0 nvml.GpuInstanceInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetInfo()
}

func (Interface) GpuInstanceGetVgpuHeterogeneousMode(a0 nvml.GpuInstance) (r0 nvml.VgpuHeterogeneousMode, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuHeterogeneousMode()
}

func (Interface) GpuInstanceGetVgpuSchedulerLog(a0 nvml.GpuInstance) (r0 nvml.VgpuSchedulerLogInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerLog()
}

func (Interface) GpuInstanceGetVgpuSchedulerLog_v2(a0 nvml.GpuInstance, a1 nvml.VgpuSchedulerLogInfo_v2) (r0 nvml.VgpuSchedulerLogInfo_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerLog_v2(a1)
}

func (Interface) GpuInstanceGetVgpuSchedulerState(a0 nvml.GpuInstance) (r0 nvml.VgpuSchedulerStateInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerState()
}

func (Interface) GpuInstanceGetVgpuSchedulerState_v2(a0 nvml.GpuInstance, a1 nvml.VgpuSchedulerStateInfo_v2) (r0 nvml.VgpuSchedulerStateInfo_v2, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuSchedulerState_v2(a1)
}

func (Interface) GpuInstanceGetVgpuTypeCreatablePlacements(a0 nvml.GpuInstance) (r0 nvml.VgpuCreatablePlacementInfo, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.GetVgpuTypeCreatablePlacements()
}

func (Interface) GpuInstanceSetVgpuHeterogeneousMode(a0 nvml.GpuInstance, a1 *nvml.VgpuHeterogeneousMode) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuHeterogeneousMode(a1)
}

func (Interface) GpuInstanceSetVgpuSchedulerState(a0 nvml.GpuInstance, a1 *nvml.VgpuSchedulerState) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuSchedulerState(a1)
}

func (Interface) GpuInstanceSetVgpuSchedulerState_v2(a0 nvml.GpuInstance, a1 *nvml.VgpuSchedulerState_v2) (ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.SetVgpuSchedulerState_v2(a1)
}

func (Interface) Init() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Interface) InitWithFlags(a0 uint32) (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Interface) SetVgpuVersion(a0 *nvml.VgpuVersion) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) Shutdown() (ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Interface) SystemEventSetCreate(a0 *nvml.SystemEventSetCreateRequest) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemEventSetFree(a0 *nvml.SystemEventSetFreeRequest) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemEventSetWait(a0 *nvml.SystemEventSetWaitRequest) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetCPER_v1(a0 *nvml.GetCPER_v1) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeCapabilities() (r0 nvml.ConfComputeSystemCaps, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeGpusReadyState() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeKeyRotationThresholdInfo() (r0 nvml.ConfComputeGetKeyRotationThresholdInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeSettings() (r0 nvml.SystemConfComputeSettings, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeSettings_v2() (r0 nvml.SystemConfComputeSettings_v2, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetConfComputeState() (r0 nvml.ConfComputeSystemState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetCudaDriverVersion() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetCudaDriverVersion_v2() (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetDriverBranch() (r0 nvml.SystemDriverBranchInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetDriverVersion() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetHicVersion() (r0 []nvml.HwbcEntry, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetNVMLVersion() (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetNvlinkBwMode() (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetProcessName(a0 int) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemGetTopologyGpuSet(a0 int) (r0 []nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemRegisterEvents(a0 *nvml.SystemRegisterEventRequest) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemSetConfComputeGpusReadyState(a0 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemSetConfComputeKeyRotationThresholdInfo(a0 nvml.ConfComputeSetKeyRotationThresholdInfo) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) SystemSetNvlinkBwMode(a0 uint32) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetCount() (r0 int, ret nvml.Return) { ret = nvml.ERROR_NOT_SUPPORTED; return }

func (Interface) UnitGetDevices(a0 nvml.Unit) (r0 []nvml.Device, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetFanSpeedInfo(a0 nvml.Unit) (r0 nvml.UnitFanSpeeds, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetHandleByIndex(a0 int) (r0 nvml.Unit, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetLedState(a0 nvml.Unit) (r0 nvml.LedState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetPsuInfo(a0 nvml.Unit) (r0 nvml.PSUInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetTemperature(a0 nvml.Unit, a1 int) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitGetUnitInfo(a0 nvml.Unit) (r0 nvml.UnitInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) UnitSetLedState(a0 nvml.Unit, a1 nvml.LedColor) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceClearAccountingPids(a0 nvml.VgpuInstance) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetAccountingMode(a0 nvml.VgpuInstance) (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetAccountingPids(a0 nvml.VgpuInstance) (r0 []int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetAccountingStats(a0 nvml.VgpuInstance, a1 int) (r0 nvml.AccountingStats, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetEccMode(a0 nvml.VgpuInstance) (r0 nvml.EnableState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetEncoderCapacity(a0 nvml.VgpuInstance) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetEncoderSessions(a0 nvml.VgpuInstance) (r0 int, r1 nvml.EncoderSessionInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetEncoderStats(a0 nvml.VgpuInstance) (r0 int, r1 uint32, r2 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetFBCSessions(a0 nvml.VgpuInstance) (r0 int, r1 nvml.FBCSessionInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetFBCStats(a0 nvml.VgpuInstance) (r0 nvml.FBCStats, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetFbUsage(a0 nvml.VgpuInstance) (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetFrameRateLimit(a0 nvml.VgpuInstance) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetGpuInstanceId(a0 nvml.VgpuInstance) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetGpuPciId(a0 nvml.VgpuInstance) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetLicenseInfo(a0 nvml.VgpuInstance) (r0 nvml.VgpuLicenseInfo, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetLicenseStatus(a0 nvml.VgpuInstance) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetMdevUUID(a0 nvml.VgpuInstance) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetMetadata(a0 nvml.VgpuInstance) (r0 nvml.VgpuMetadata, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetRuntimeStateSize(a0 nvml.VgpuInstance) (r0 nvml.VgpuRuntimeState, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetType(a0 nvml.VgpuInstance) (r0 nvml.VgpuTypeId, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetUUID(a0 nvml.VgpuInstance) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetVmDriverVersion(a0 nvml.VgpuInstance) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceGetVmID(a0 nvml.VgpuInstance) (r0 string, r1 nvml.VgpuVmIdType, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuInstanceSetEncoderCapacity(a0 nvml.VgpuInstance, a1 int) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetBAR1Info(a0 nvml.VgpuTypeId) (r0 nvml.VgpuTypeBar1Info, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetCapabilities(a0 nvml.VgpuTypeId, a1 nvml.VgpuCapability) (r0 bool, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetClass(a0 nvml.VgpuTypeId) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetDeviceID(a0 nvml.VgpuTypeId) (r0 uint64, r1 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetFrameRateLimit(a0 nvml.VgpuTypeId) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetFramebufferSize(a0 nvml.VgpuTypeId) (r0 uint64, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetGpuInstanceProfileId(a0 nvml.VgpuTypeId) (r0 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetID(a0 nvml.VgpuTypeId) (r0 uint32) { return }

func (Interface) VgpuTypeGetLicense(a0 nvml.VgpuTypeId) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetMaxInstances(a0 nvml.Device, a1 nvml.VgpuTypeId) (r0 int, ret nvml.Return) {
	if a0 == nil {
		ret = nvml.ERROR_INVALID_ARGUMENT
		return
	}
	return a0.VgpuTypeGetMaxInstances(a1)
}

func (Interface) VgpuTypeGetMaxInstancesPerGpuInstance(a0 *nvml.VgpuTypeMaxInstance) (ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetMaxInstancesPerVm(a0 nvml.VgpuTypeId) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetName(a0 nvml.VgpuTypeId) (r0 string, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetNumDisplayHeads(a0 nvml.VgpuTypeId) (r0 int, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

func (Interface) VgpuTypeGetResolution(a0 nvml.VgpuTypeId, a1 int) (r0 uint32, r1 uint32, ret nvml.Return) {
	ret = nvml.ERROR_NOT_SUPPORTED
	return
}

// Functions has the C name of each method of nvml.Interface. They are not found by reflection, because
// the linker would then keep all methods of all types.
var Functions = []string{
	"nvmlComputeInstanceDestroy",
	"nvmlComputeInstanceGetInfo",
	"nvmlDeviceClearAccountingPids",
	"nvmlDeviceClearCpuAffinity",
	"nvmlDeviceClearEccErrorCounts",
	"nvmlDeviceClearFieldValues",
	"nvmlDeviceCreateGpuInstance",
	"nvmlDeviceCreateGpuInstanceWithPlacement",
	"nvmlDeviceDiscoverGpus",
	"nvmlDeviceFreezeNvLinkUtilizationCounter",
	"nvmlDeviceGetAPIRestriction",
	"nvmlDeviceGetAccountingBufferSize",
	"nvmlDeviceGetAccountingMode",
	"nvmlDeviceGetAccountingPids",
	"nvmlDeviceGetAccountingStats",
	"nvmlDeviceGetAccountingStats_v2",
	"nvmlDeviceGetActiveVgpus",
	"nvmlDeviceGetAdaptiveClockInfoStatus",
	"nvmlDeviceGetAdaptiveTgpModeInfo_v1",
	"nvmlDeviceGetAddressingMode",
	"nvmlDeviceGetApplicationsClock",
	"nvmlDeviceGetArchitecture",
	"nvmlDeviceGetAttributes",
	"nvmlDeviceGetAutoBoostedClocksEnabled",
	"nvmlDeviceGetBAR1MemoryInfo",
	"nvmlDeviceGetBBXTimeData_v1",
	"nvmlDeviceGetBankRemapperStatus_v1",
	"nvmlDeviceGetBoardId",
	"nvmlDeviceGetBoardPartNumber",
	"nvmlDeviceGetBrand",
	"nvmlDeviceGetBridgeChipInfo",
	"nvmlDeviceGetBusType",
	"nvmlDeviceGetC2cModeInfoV",
	"nvmlDeviceGetCapabilities",
	"nvmlDeviceGetClkMonStatus",
	"nvmlDeviceGetClock",
	"nvmlDeviceGetClockInfo",
	"nvmlDeviceGetClockOffsets",
	"nvmlDeviceGetComputeInstanceId",
	"nvmlDeviceGetComputeMode",
	"nvmlDeviceGetComputeRunningProcesses",
	"nvmlDeviceGetConfComputeGpuAttestationReport",
	"nvmlDeviceGetConfComputeGpuCertificate",
	"nvmlDeviceGetConfComputeMemSizeInfo",
	"nvmlDeviceGetConfComputeProtectedMemoryUsage",
	"nvmlDeviceGetCoolerInfo",
	"nvmlDeviceGetCount",
	"nvmlDeviceGetCpuAffinity",
	"nvmlDeviceGetCpuAffinityWithinScope",
	"nvmlDeviceGetCreatableVgpus",
	"nvmlDeviceGetCudaComputeCapability",
	"nvmlDeviceGetCurrPcieLinkGeneration",
	"nvmlDeviceGetCurrPcieLinkWidth",
	"nvmlDeviceGetCurrentClockFreqs",
	"nvmlDeviceGetCurrentClocksEventReasons",
	"nvmlDeviceGetCurrentClocksThrottleReasons",
	"nvmlDeviceGetDecoderUtilization",
	"nvmlDeviceGetDefaultApplicationsClock",
	"nvmlDeviceGetDefaultEccMode",
	"nvmlDeviceGetDetailedEccErrors",
	"nvmlDeviceGetDeviceHandleFromMigDeviceHandle",
	"nvmlDeviceGetDisplayActive",
	"nvmlDeviceGetDisplayMode",
	"nvmlDeviceGetDramEncryptionMode",
	"nvmlDeviceGetDriverModel",
	"nvmlDeviceGetDriverModel_v2",
	"nvmlDeviceGetDynamicPstatesInfo",
	"nvmlDeviceGetEccMode",
	"nvmlDeviceGetEncoderCapacity",
	"nvmlDeviceGetEncoderSessions",
	"nvmlDeviceGetEncoderStats",
	"nvmlDeviceGetEncoderUtilization",
	"nvmlDeviceGetEnforcedPowerLimit",
	"nvmlDeviceGetFBCSessions",
	"nvmlDeviceGetFBCStats",
	"nvmlDeviceGetFanControlPolicy_v2",
	"nvmlDeviceGetFanSpeed",
	"nvmlDeviceGetFanSpeedRPM",
	"nvmlDeviceGetFanSpeed_v2",
	"nvmlDeviceGetFieldValues",
	"nvmlDeviceGetGpcClkMinMaxVfOffset",
	"nvmlDeviceGetGpcClkVfOffset",
	"nvmlDeviceGetGpuFabricInfo",
	"nvmlDeviceGetGpuFabricInfoV",
	"nvmlDeviceGetGpuFabricInfo_v4",
	"nvmlDeviceGetGpuFabricInfo_v5",
	"nvmlDeviceGetGpuInstanceById",
	"nvmlDeviceGetGpuInstanceId",
	"nvmlDeviceGetGpuInstancePossiblePlacements",
	"nvmlDeviceGetGpuInstanceProfileInfo",
	"nvmlDeviceGetGpuInstanceProfileInfoByIdV",
	"nvmlDeviceGetGpuInstanceProfileInfoV",
	"nvmlDeviceGetGpuInstanceRemainingCapacity",
	"nvmlDeviceGetGpuInstances",
	"nvmlDeviceGetGpuMaxPcieLinkGeneration",
	"nvmlDeviceGetGpuOperationMode",
	"nvmlDeviceGetGpuUptime_v1",
	"nvmlDeviceGetGraphicsRunningProcesses",
	"nvmlDeviceGetGridLicensableFeatures",
	"nvmlDeviceGetGspFirmwareMode",
	"nvmlDeviceGetGspFirmwareVersion",
	"nvmlDeviceGetHandleByIndex",
	"nvmlDeviceGetHandleByPciBusId",
	"nvmlDeviceGetHandleBySerial",
	"nvmlDeviceGetHandleByUUID",
	"nvmlDeviceGetHandleByUUIDV",
	"nvmlDeviceGetHostVgpuMode",
	"nvmlDeviceGetHostname_v1",
	"nvmlDeviceGetIndex",
	"nvmlDeviceGetInforomConfigurationChecksum",
	"nvmlDeviceGetInforomImageVersion",
	"nvmlDeviceGetInforomVersion",
	"nvmlDeviceGetIrqNum",
	"nvmlDeviceGetJpgUtilization",
	"nvmlDeviceGetLastBBXFlushTime",
	"nvmlDeviceGetMPSComputeRunningProcesses",
	"nvmlDeviceGetMarginTemperature",
	"nvmlDeviceGetMaxClockInfo",
	"nvmlDeviceGetMaxCustomerBoostClock",
	"nvmlDeviceGetMaxMigDeviceCount",
	"nvmlDeviceGetMaxPcieLinkGeneration",
	"nvmlDeviceGetMaxPcieLinkWidth",
	"nvmlDeviceGetMemClkMinMaxVfOffset",
	"nvmlDeviceGetMemClkVfOffset",
	"nvmlDeviceGetMemoryAffinity",
	"nvmlDeviceGetMemoryBusWidth",
	"nvmlDeviceGetMemoryErrorCounter",
	"nvmlDeviceGetMemoryInfo",
	"nvmlDeviceGetMemoryInfo_v2",
	"nvmlDeviceGetMemoryLimits_v1",
	"nvmlDeviceGetMigDeviceHandleByIndex",
	"nvmlDeviceGetMigMode",
	"nvmlDeviceGetMinMaxClockOfPState",
	"nvmlDeviceGetMinMaxFanSpeed",
	"nvmlDeviceGetMinorNumber",
	"nvmlDeviceGetModuleId",
	"nvmlDeviceGetMultiGpuBoard",
	"nvmlDeviceGetName",
	"nvmlDeviceGetNumFans",
	"nvmlDeviceGetNumGpuCores",
	"nvmlDeviceGetNumaNodeId",
	"nvmlDeviceGetNvLinkCapability",
	"nvmlDeviceGetNvLinkErrorCounter",
	"nvmlDeviceGetNvLinkInfo",
	"nvmlDeviceGetNvLinkInfo_v3",
	"nvmlDeviceGetNvLinkRemoteDeviceType",
	"nvmlDeviceGetNvLinkRemotePciInfo",
	"nvmlDeviceGetNvLinkState",
	"nvmlDeviceGetNvLinkTelemetrySamples_v1",
	"nvmlDeviceGetNvLinkUtilizationControl",
	"nvmlDeviceGetNvLinkUtilizationCounter",
	"nvmlDeviceGetNvLinkVersion",
	"nvmlDeviceGetNvlinkBwMode",
	"nvmlDeviceGetNvlinkNvlePrivateInfo_v1",
	"nvmlDeviceGetNvlinkRemapTableInfo_v1",
	"nvmlDeviceGetNvlinkSupportedBwModes",
	"nvmlDeviceGetOfaUtilization",
	"nvmlDeviceGetP2PStatus",
	"nvmlDeviceGetPciInfo",
	"nvmlDeviceGetPciInfoExt",
	"nvmlDeviceGetPcieLinkMaxSpeed",
	"nvmlDeviceGetPcieReplayCounter",
	"nvmlDeviceGetPcieSpeed",
	"nvmlDeviceGetPcieThroughput",
	"nvmlDeviceGetPdi",
	"nvmlDeviceGetPerformanceModes",
	"nvmlDeviceGetPerformanceState",
	"nvmlDeviceGetPersistenceMode",
	"nvmlDeviceGetPgpuMetadataString",
	"nvmlDeviceGetPlatformInfo",
	"nvmlDeviceGetPowerManagementDefaultLimit",
	"nvmlDeviceGetPowerManagementLimit",
	"nvmlDeviceGetPowerManagementLimitConstraints",
	"nvmlDeviceGetPowerManagementMode",
	"nvmlDeviceGetPowerMizerMode_v1",
	"nvmlDeviceGetPowerSource",
	"nvmlDeviceGetPowerState",
	"nvmlDeviceGetPowerUsage",
	"nvmlDeviceGetProcessUtilization",
	"nvmlDeviceGetProcessesUtilizationInfo",
	"nvmlDeviceGetRemappedRows",
	"nvmlDeviceGetRemappedRows_v2",
	"nvmlDeviceGetRepairStatus",
	"nvmlDeviceGetRetiredPages",
	"nvmlDeviceGetRetiredPagesPendingStatus",
	"nvmlDeviceGetRetiredPages_v2",
	"nvmlDeviceGetRowRemapperHistogram",
	"nvmlDeviceGetRunningProcessDetailList",
	"nvmlDeviceGetSamples",
	"nvmlDeviceGetSerial",
	"nvmlDeviceGetSramEccErrorStatus",
	"nvmlDeviceGetSramUniqueUncorrectedEccErrorCounts",
	"nvmlDeviceGetSupportedClocksEventReasons",
	"nvmlDeviceGetSupportedClocksThrottleReasons",
	"nvmlDeviceGetSupportedEventTypes",
	"nvmlDeviceGetSupportedGraphicsClocks",
	"nvmlDeviceGetSupportedMemoryClocks",
	"nvmlDeviceGetSupportedPerformanceStates",
	"nvmlDeviceGetSupportedVgpus",
	"nvmlDeviceGetTargetFanSpeed",
	"nvmlDeviceGetTemperature",
	"nvmlDeviceGetTemperatureThreshold",
	"nvmlDeviceGetTemperatureV",
	"nvmlDeviceGetThermalSettings",
	"nvmlDeviceGetTopologyCommonAncestor",
	"nvmlDeviceGetTopologyNearestGpus",
	"nvmlDeviceGetTotalEccErrors",
	"nvmlDeviceGetTotalEnergyConsumption",
	"nvmlDeviceGetUUID",
	"nvmlDeviceGetUnrepairableMemoryFlag_v1",
	"nvmlDeviceGetUtilizationRates",
	"nvmlDeviceGetVbiosVersion",
	"nvmlDeviceGetVgpuCapabilities",
	"nvmlDeviceGetVgpuHeterogeneousMode",
	"nvmlDeviceGetVgpuInstancesUtilizationInfo",
	"nvmlDeviceGetVgpuMetadata",
	"nvmlDeviceGetVgpuProcessUtilization",
	"nvmlDeviceGetVgpuProcessesUtilizationInfo",
	"nvmlDeviceGetVgpuSchedulerCapabilities",
	"nvmlDeviceGetVgpuSchedulerLog",
	"nvmlDeviceGetVgpuSchedulerLog_v2",
	"nvmlDeviceGetVgpuSchedulerState",
	"nvmlDeviceGetVgpuSchedulerState_v2",
	"nvmlDeviceGetVgpuTypeCreatablePlacements",
	"nvmlDeviceGetVgpuTypeSupportedPlacements",
	"nvmlDeviceGetVgpuUtilization",
	"nvmlDeviceGetViolationStatus",
	"nvmlDeviceGetVirtualizationMode",
	"nvmlDeviceIsMigDeviceHandle",
	"nvmlDeviceLockNvlinkRemapTable_v1",
	"nvmlDeviceModifyDrainState",
	"nvmlDeviceOnSameBoard",
	"nvmlDevicePerfMetricsGetSamples_v1",
	"nvmlDevicePowerSmoothingActivatePresetProfile",
	"nvmlDevicePowerSmoothingSetState",
	"nvmlDevicePowerSmoothingUpdatePresetProfileParam",
	"nvmlDeviceQueryDrainState",
	"nvmlDeviceReadPRMCounters_v1",
	"nvmlDeviceReadWritePRM_v1",
	"nvmlDeviceRegisterEvents",
	"nvmlDeviceRemoveGpu",
	"nvmlDeviceRemoveGpu_v2",
	"nvmlDeviceResetApplicationsClocks",
	"nvmlDeviceResetGpuLockedClocks",
	"nvmlDeviceResetMemoryLockedClocks",
	"nvmlDeviceResetNvLinkErrorCounters",
	"nvmlDeviceResetNvLinkUtilizationCounter",
	"nvmlDeviceSetAPIRestriction",
	"nvmlDeviceSetAccountingMode",
	"nvmlDeviceSetAdaptiveTgpMode_v1",
	"nvmlDeviceSetApplicationsClocks",
	"nvmlDeviceSetAutoBoostedClocksEnabled",
	"nvmlDeviceSetClockOffsets",
	"nvmlDeviceSetComputeMode",
	"nvmlDeviceSetConfComputeUnprotectedMemSize",
	"nvmlDeviceSetCpuAffinity",
	"nvmlDeviceSetDefaultAutoBoostedClocksEnabled",
	"nvmlDeviceSetDefaultFanSpeed_v2",
	"nvmlDeviceSetDramEncryptionMode",
	"nvmlDeviceSetDriverModel",
	"nvmlDeviceSetEccMode",
	"nvmlDeviceSetFanControlPolicy",
	"nvmlDeviceSetFanSpeed_v2",
	"nvmlDeviceSetGpcClkVfOffset",
	"nvmlDeviceSetGpuLockedClocks",
	"nvmlDeviceSetGpuOperationMode",
	"nvmlDeviceSetHostname_v1",
	"nvmlDeviceSetMemClkVfOffset",
	"nvmlDeviceSetMemoryLimits_v1",
	"nvmlDeviceSetMemoryLockedClocks",
	"nvmlDeviceSetMigMode",
	"nvmlDeviceSetNvLinkDeviceLowPowerThreshold",
	"nvmlDeviceSetNvLinkUtilizationControl",
	"nvmlDeviceSetNvlinkBwMode",
	"nvmlDeviceSetNvlinkBwModeAsync_v1",
	"nvmlDeviceSetNvlinkNvleReady_v1",
	"nvmlDeviceSetPersistenceMode",
	"nvmlDeviceSetPowerManagementLimit",
	"nvmlDeviceSetPowerManagementLimit_v2",
	"nvmlDeviceSetRusdSettings_v1",
	"nvmlDeviceSetTemperatureThreshold",
	"nvmlDeviceSetVgpuCapabilities",
	"nvmlDeviceSetVgpuHeterogeneousMode",
	"nvmlDeviceSetVgpuSchedulerState",
	"nvmlDeviceSetVgpuSchedulerState_v2",
	"nvmlDeviceSetVirtualizationMode",
	"nvmlDeviceSetupNvlinkNvleEncryptionKey_v1",
	"nvmlDeviceValidateInforom",
	"nvmlDeviceVgpuForceGspUnload",
	"nvmlDeviceWorkloadPowerProfileClearRequestedProfiles",
	"nvmlDeviceWorkloadPowerProfileGetCurrentProfiles",
	"nvmlDeviceWorkloadPowerProfileGetProfilesInfo",
	"nvmlDeviceWorkloadPowerProfileSetRequestedProfiles",
	"nvmlDeviceWorkloadPowerProfileUpdateProfiles_v1",
	"nvmlErrorString",
	"nvmlEventSetCreate",
	"nvmlEventSetFree",
	"nvmlEventSetGetContextCount_v1",
	"nvmlEventSetGetContextData_v1",
	"nvmlEventSetGetContextInfo_v1",
	"nvmlEventSetGetGpuOperationalEventContextLegacyXid_v1",
	"nvmlEventSetRegisterGpuOperationalEvents_v1",
	"nvmlEventSetWait",
	"nvmlEventSetWait_v3",
	"nvmlExtensions",
	"nvmlGetExcludedDeviceCount",
	"nvmlGetExcludedDeviceInfoByIndex",
	"nvmlGetVgpuCompatibility",
	"nvmlGetVgpuDriverCapabilities",
	"nvmlGetVgpuVersion",
	"nvmlGpmMetricsGet",
	"nvmlGpmMetricsGetV",
	"nvmlGpmMigSampleGet",
	"nvmlGpmQueryDeviceSupport",
	"nvmlGpmQueryDeviceSupportV",
	"nvmlGpmQueryIfStreamingEnabled",
	"nvmlGpmSampleAlloc",
	"nvmlGpmSampleFree",
	"nvmlGpmSampleGet",
	"nvmlGpmSetStreamingEnabled",
	"nvmlGpuInstanceCreateComputeInstance",
	"nvmlGpuInstanceCreateComputeInstanceWithPlacement",
	"nvmlGpuInstanceDestroy",
	"nvmlGpuInstanceGetActiveVgpus",
	"nvmlGpuInstanceGetComputeInstanceById",
	"nvmlGpuInstanceGetComputeInstancePossiblePlacements",
	"nvmlGpuInstanceGetComputeInstanceProfileInfo",
	"nvmlGpuInstanceGetComputeInstanceProfileInfoV",
	"nvmlGpuInstanceGetComputeInstanceRemainingCapacity",
	"nvmlGpuInstanceGetComputeInstances",
	"nvmlGpuInstanceGetCreatableVgpus",
	"nvmlGpuInstanceGetInfo",
	"nvmlGpuInstanceGetVgpuHeterogeneousMode",
	"nvmlGpuInstanceGetVgpuSchedulerLog",
	"nvmlGpuInstanceGetVgpuSchedulerLog_v2",
	"nvmlGpuInstanceGetVgpuSchedulerState",
	"nvmlGpuInstanceGetVgpuSchedulerState_v2",
	"nvmlGpuInstanceGetVgpuTypeCreatablePlacements",
	"nvmlGpuInstanceSetVgpuHeterogeneousMode",
	"nvmlGpuInstanceSetVgpuSchedulerState",
	"nvmlGpuInstanceSetVgpuSchedulerState_v2",
	"nvmlInit",
	"nvmlInitWithFlags",
	"nvmlSetVgpuVersion",
	"nvmlShutdown",
	"nvmlSystemEventSetCreate",
	"nvmlSystemEventSetFree",
	"nvmlSystemEventSetWait",
	"nvmlSystemGetCPER_v1",
	"nvmlSystemGetConfComputeCapabilities",
	"nvmlSystemGetConfComputeGpusReadyState",
	"nvmlSystemGetConfComputeKeyRotationThresholdInfo",
	"nvmlSystemGetConfComputeSettings",
	"nvmlSystemGetConfComputeSettings_v2",
	"nvmlSystemGetConfComputeState",
	"nvmlSystemGetCudaDriverVersion",
	"nvmlSystemGetCudaDriverVersion_v2",
	"nvmlSystemGetDriverBranch",
	"nvmlSystemGetDriverVersion",
	"nvmlSystemGetHicVersion",
	"nvmlSystemGetNVMLVersion",
	"nvmlSystemGetNvlinkBwMode",
	"nvmlSystemGetProcessName",
	"nvmlSystemGetTopologyGpuSet",
	"nvmlSystemRegisterEvents",
	"nvmlSystemSetConfComputeGpusReadyState",
	"nvmlSystemSetConfComputeKeyRotationThresholdInfo",
	"nvmlSystemSetNvlinkBwMode",
	"nvmlUnitGetCount",
	"nvmlUnitGetDevices",
	"nvmlUnitGetFanSpeedInfo",
	"nvmlUnitGetHandleByIndex",
	"nvmlUnitGetLedState",
	"nvmlUnitGetPsuInfo",
	"nvmlUnitGetTemperature",
	"nvmlUnitGetUnitInfo",
	"nvmlUnitSetLedState",
	"nvmlVgpuInstanceClearAccountingPids",
	"nvmlVgpuInstanceGetAccountingMode",
	"nvmlVgpuInstanceGetAccountingPids",
	"nvmlVgpuInstanceGetAccountingStats",
	"nvmlVgpuInstanceGetEccMode",
	"nvmlVgpuInstanceGetEncoderCapacity",
	"nvmlVgpuInstanceGetEncoderSessions",
	"nvmlVgpuInstanceGetEncoderStats",
	"nvmlVgpuInstanceGetFBCSessions",
	"nvmlVgpuInstanceGetFBCStats",
	"nvmlVgpuInstanceGetFbUsage",
	"nvmlVgpuInstanceGetFrameRateLimit",
	"nvmlVgpuInstanceGetGpuInstanceId",
	"nvmlVgpuInstanceGetGpuPciId",
	"nvmlVgpuInstanceGetLicenseInfo",
	"nvmlVgpuInstanceGetLicenseStatus",
	"nvmlVgpuInstanceGetMdevUUID",
	"nvmlVgpuInstanceGetMetadata",
	"nvmlVgpuInstanceGetRuntimeStateSize",
	"nvmlVgpuInstanceGetType",
	"nvmlVgpuInstanceGetUUID",
	"nvmlVgpuInstanceGetVmDriverVersion",
	"nvmlVgpuInstanceGetVmID",
	"nvmlVgpuInstanceSetEncoderCapacity",
	"nvmlVgpuTypeGetBAR1Info",
	"nvmlVgpuTypeGetCapabilities",
	"nvmlVgpuTypeGetClass",
	"nvmlVgpuTypeGetDeviceID",
	"nvmlVgpuTypeGetFrameRateLimit",
	"nvmlVgpuTypeGetFramebufferSize",
	"nvmlVgpuTypeGetGpuInstanceProfileId",
	"nvmlVgpuTypeGetID",
	"nvmlVgpuTypeGetLicense",
	"nvmlVgpuTypeGetMaxInstances",
	"nvmlVgpuTypeGetMaxInstancesPerGpuInstance",
	"nvmlVgpuTypeGetMaxInstancesPerVm",
	"nvmlVgpuTypeGetName",
	"nvmlVgpuTypeGetNumDisplayHeads",
	"nvmlVgpuTypeGetResolution",
}

// Unfakeable are the C functions that go-nvml reaches through concrete structs
// (GetGpuFabricInfoV().V2() and the like): a Go value cannot stand in for them.
var Unfakeable = map[string]bool{
	"nvmlDeviceGetC2cModeInfoV":                     true,
	"nvmlDeviceGetGpuFabricInfoV":                   true,
	"nvmlDeviceGetGpuInstanceProfileInfoByIdV":      true,
	"nvmlDeviceGetGpuInstanceProfileInfoV":          true,
	"nvmlDeviceGetNvLinkInfo":                       true,
	"nvmlDeviceGetTemperatureV":                     true,
	"nvmlDeviceGpmQueryDeviceSupportV":              true,
	"nvmlGpuInstanceGetComputeInstanceProfileInfoV": true,
}
