// Code generated from NVML's header. DO NOT EDIT.

package fakegpu

import "github.com/NVIDIA/go-nvml/pkg/nvml"

func (h *library) SystemGetCudaDriverVersion_v2() (r0 int, ret nvml.Return) {
	v, ret := h.read("nvmlSystemGetCudaDriverVersion_v2")
	if ret == nvml.SUCCESS {
		r0, ret = v.SystemGetCudaDriverVersion_v2()
	}
	return
}

func (h *library) SystemGetDriverVersion() (r0 string, ret nvml.Return) {
	v, ret := h.read("nvmlSystemGetDriverVersion")
	if ret == nvml.SUCCESS {
		r0 = v.SystemGetDriverVersion()
	}
	return
}

func (h *library) SystemGetNVMLVersion() (r0 string, ret nvml.Return) {
	v, ret := h.read("nvmlSystemGetNVMLVersion")
	if ret == nvml.SUCCESS {
		r0 = v.SystemGetNVMLVersion()
	}
	return
}

func (h *library) SystemGetCudaDriverVersion() (r0 int, ret nvml.Return) {
	v, ret := h.read("nvmlSystemGetCudaDriverVersion")
	if ret == nvml.SUCCESS {
		r0 = v.SystemGetCudaDriverVersion()
	}
	return
}

func (h *library) SystemGetProcessName(a0 int) (r0 string, ret nvml.Return) {
	v, ret := h.read("nvmlSystemGetProcessName")
	if ret == nvml.SUCCESS {
		r0, ret = v.SystemGetProcessName(a0)
	}
	return
}

func (h *library) UnitGetCount() (r0 int, ret nvml.Return) {
	v, ret := h.read("nvmlUnitGetCount")
	if ret == nvml.SUCCESS {
		r0 = v.UnitGetCount()
	}
	return
}

func (h *library) DeviceGetCount() (r0 int, ret nvml.Return) {
	v, ret := h.read("nvmlDeviceGetCount")
	if ret == nvml.SUCCESS {
		r0 = v.DeviceGetCount()
	}
	return
}

func (h device) GetAddressingMode() (r0 nvml.DeviceAddressingMode, ret nvml.Return) {
	v, ret := h.read("GetAddressingMode")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetAddressingMode()
	}
	return
}

func (h device) GetRemappedRows() (r0 int, r1 int, r2 bool, r3 bool, ret nvml.Return) {
	v, ret := h.read("GetRemappedRows")
	if ret == nvml.SUCCESS {
		r0, r1, r2, r3, ret = v.GetRemappedRows()
	}
	return
}

func (h device) GetRetiredPagesPendingStatus() (r0 nvml.EnableState, ret nvml.Return) {
	v, ret := h.read("GetRetiredPagesPendingStatus")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetRetiredPagesPendingStatus()
	}
	return
}

func (h device) GetRepairStatus() (r0 nvml.RepairStatus, ret nvml.Return) {
	v, ret := h.read("GetRepairStatus")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetRepairStatus()
	}
	return
}

func (h device) GetUnrepairableMemoryFlag_v1() (r0 nvml.UnrepairableMemoryStatus_v1, ret nvml.Return) {
	v, ret := h.read("GetUnrepairableMemoryFlag_v1")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetUnrepairableMemoryFlag_v1()
	}
	return
}

func (h device) GetUUID() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetUUID")
	if ret == nvml.SUCCESS {
		r0 = v.GetUUID()
	}
	return
}

func (h device) GetName() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetName")
	if ret == nvml.SUCCESS {
		r0 = v.GetName()
	}
	return
}

func (h device) GetBrand() (r0 nvml.BrandType, ret nvml.Return) {
	v, ret := h.read("GetBrand")
	if ret == nvml.SUCCESS {
		r0 = v.GetBrand()
	}
	return
}

func (h device) GetArchitecture() (r0 nvml.DeviceArchitecture, ret nvml.Return) {
	v, ret := h.read("GetArchitecture")
	if ret == nvml.SUCCESS {
		r0 = v.GetArchitecture()
	}
	return
}

func (h device) GetCudaComputeCapability() (r0 int, r1 int, ret nvml.Return) {
	v, ret := h.read("GetCudaComputeCapability")
	if ret == nvml.SUCCESS {
		r0, r1, ret = v.GetCudaComputeCapability()
	}
	return
}

func (h device) GetIndex() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetIndex")
	if ret == nvml.SUCCESS {
		r0 = v.GetIndex()
	}
	return
}

func (h device) GetMinorNumber() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetMinorNumber")
	if ret == nvml.SUCCESS {
		r0 = v.GetMinorNumber()
	}
	return
}

func (h device) GetSerial() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetSerial")
	if ret == nvml.SUCCESS {
		r0 = v.GetSerial()
	}
	return
}

func (h device) GetBoardPartNumber() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetBoardPartNumber")
	if ret == nvml.SUCCESS {
		r0 = v.GetBoardPartNumber()
	}
	return
}

func (h device) GetBoardId() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetBoardId")
	if ret == nvml.SUCCESS {
		r0 = v.GetBoardId()
	}
	return
}

func (h device) GetVbiosVersion() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetVbiosVersion")
	if ret == nvml.SUCCESS {
		r0 = v.GetVbiosVersion()
	}
	return
}

func (h device) GetNumGpuCores() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetNumGpuCores")
	if ret == nvml.SUCCESS {
		r0 = v.GetNumGpuCores()
	}
	return
}

func (h device) GetPciInfo() (r0 nvml.PciInfo, ret nvml.Return) {
	v, ret := h.read("GetPciInfo")
	if ret == nvml.SUCCESS {
		r0 = v.GetPciInfo()
	}
	return
}

func (h device) GetPciInfoExt() (r0 nvml.PciInfoExt, ret nvml.Return) {
	v, ret := h.read("GetPciInfoExt")
	if ret == nvml.SUCCESS {
		r0 = v.GetPciInfoExt()
	}
	return
}

func (h device) IsMigDeviceHandle() (r0 bool, ret nvml.Return) {
	v, ret := h.read("IsMigDeviceHandle")
	if ret == nvml.SUCCESS {
		r0 = v.IsMigDeviceHandle()
	}
	return
}

func (h device) GetMemoryInfo() (r0 nvml.Memory, ret nvml.Return) {
	v, ret := h.read("GetMemoryInfo")
	if ret == nvml.SUCCESS {
		r0 = v.GetMemoryInfo()
	}
	return
}

func (h device) GetMemoryInfo_v2() (r0 nvml.Memory_v2, ret nvml.Return) {
	v, ret := h.read("GetMemoryInfo_v2")
	if ret == nvml.SUCCESS {
		r0 = v.GetMemoryInfo_v2()
	}
	return
}

func (h device) GetBAR1MemoryInfo() (r0 nvml.BAR1Memory, ret nvml.Return) {
	v, ret := h.read("GetBAR1MemoryInfo")
	if ret == nvml.SUCCESS {
		r0 = v.GetBAR1MemoryInfo()
	}
	return
}

func (h device) GetMemoryBusWidth() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetMemoryBusWidth")
	if ret == nvml.SUCCESS {
		r0 = v.GetMemoryBusWidth()
	}
	return
}

func (h device) GetComputeMode() (r0 nvml.ComputeMode, ret nvml.Return) {
	v, ret := h.read("GetComputeMode")
	if ret == nvml.SUCCESS {
		r0 = v.GetComputeMode()
	}
	return
}

func (h device) GetPersistenceMode() (r0 nvml.EnableState, ret nvml.Return) {
	v, ret := h.read("GetPersistenceMode")
	if ret == nvml.SUCCESS {
		r0 = v.GetPersistenceMode()
	}
	return
}

func (h device) GetGspFirmwareVersion() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetGspFirmwareVersion")
	if ret == nvml.SUCCESS {
		r0 = v.GetGspFirmwareVersion()
	}
	return
}

func (h device) GetCurrPcieLinkGeneration() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetCurrPcieLinkGeneration")
	if ret == nvml.SUCCESS {
		r0 = v.GetCurrPcieLinkGeneration()
	}
	return
}

func (h device) GetMaxPcieLinkGeneration() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetMaxPcieLinkGeneration")
	if ret == nvml.SUCCESS {
		r0 = v.GetMaxPcieLinkGeneration()
	}
	return
}

func (h device) GetCurrPcieLinkWidth() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetCurrPcieLinkWidth")
	if ret == nvml.SUCCESS {
		r0 = v.GetCurrPcieLinkWidth()
	}
	return
}

func (h device) GetMaxPcieLinkWidth() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetMaxPcieLinkWidth")
	if ret == nvml.SUCCESS {
		r0 = v.GetMaxPcieLinkWidth()
	}
	return
}

func (h device) GetPcieReplayCounter() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetPcieReplayCounter")
	if ret == nvml.SUCCESS {
		r0 = v.GetPcieReplayCounter()
	}
	return
}

func (h device) GetMultiGpuBoard() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetMultiGpuBoard")
	if ret == nvml.SUCCESS {
		r0 = v.GetMultiGpuBoard()
	}
	return
}

func (h device) GetMigMode() (r0 int, r1 int, ret nvml.Return) {
	v, ret := h.read("GetMigMode")
	if ret == nvml.SUCCESS {
		r0, r1, ret = v.GetMigMode()
	}
	return
}

func (h device) GetMaxMigDeviceCount() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetMaxMigDeviceCount")
	if ret == nvml.SUCCESS {
		r0 = v.GetMaxMigDeviceCount()
	}
	return
}

func (h device) GetGpuInstanceProfileInfo(a0 int) (r0 nvml.GpuInstanceProfileInfo, ret nvml.Return) {
	v, ret := h.read("GetGpuInstanceProfileInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetGpuInstanceProfileInfo(a0)
	}
	return
}

func (h device) GpuInstanceProfileName(a0 int) (r0 string, ret nvml.Return) {
	v, ret := h.read("GpuInstanceProfileName")
	if ret == nvml.SUCCESS {
		r0, ret = v.GpuInstanceProfileName(a0)
	}
	return
}

func (h device) GetGpuInstancePossiblePlacements(a0 *nvml.GpuInstanceProfileInfo) (r0 []nvml.GpuInstancePlacement, ret nvml.Return) {
	v, ret := h.read("GetGpuInstancePossiblePlacements")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetGpuInstancePossiblePlacements(a0)
	}
	return
}

func (h device) GetGpuInstanceRemainingCapacity(a0 *nvml.GpuInstanceProfileInfo) (r0 int, ret nvml.Return) {
	v, ret := h.read("GetGpuInstanceRemainingCapacity")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetGpuInstanceRemainingCapacity(a0)
	}
	return
}

func (h device) GetSupportedEventTypes() (r0 uint64, ret nvml.Return) {
	v, ret := h.read("GetSupportedEventTypes")
	if ret == nvml.SUCCESS {
		r0 = v.GetSupportedEventTypes()
	}
	return
}

func (h device) GpmQueryDeviceSupport() (r0 nvml.GpmSupport, ret nvml.Return) {
	v, ret := h.read("GpmQueryDeviceSupport")
	if ret == nvml.SUCCESS {
		r0 = v.GpmQueryDeviceSupport()
	}
	return
}

func (h device) GetVirtualizationMode() (r0 nvml.GpuVirtualizationMode, ret nvml.Return) {
	v, ret := h.read("GetVirtualizationMode")
	if ret == nvml.SUCCESS {
		r0 = v.GetVirtualizationMode()
	}
	return
}

func (h device) GetMPSComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetMPSComputeRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetMPSComputeRunningProcesses()
	}
	return
}

func (h device) GetNvLinkState(a0 int) (r0 nvml.EnableState, ret nvml.Return) {
	v, ret := h.read("GetNvLinkState")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetNvLinkState(a0)
	}
	return
}

func (h device) GetNvLinkVersion(a0 int) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetNvLinkVersion")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetNvLinkVersion(a0)
	}
	return
}

func (h device) GetNvLinkRemoteDeviceType(a0 int) (r0 nvml.IntNvLinkDeviceType, ret nvml.Return) {
	v, ret := h.read("GetNvLinkRemoteDeviceType")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetNvLinkRemoteDeviceType(a0)
	}
	return
}

func (h device) GetNvLinkRemotePciInfo(a0 int) (r0 nvml.PciInfo, ret nvml.Return) {
	v, ret := h.read("GetNvLinkRemotePciInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetNvLinkRemotePciInfo(a0)
	}
	return
}

func (h device) GetNvLinkCapability(a0 int, a1 nvml.NvLinkCapability) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetNvLinkCapability")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetNvLinkCapability(a0, a1)
	}
	return
}

func (h device) GetGpuFabricInfo_v4() (r0 nvml.GpuFabricInfo_v4, ret nvml.Return) {
	v, ret := h.read("GetGpuFabricInfo_v4")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetGpuFabricInfo_v4()
	}
	return
}

func (h device) GetGpuFabricInfo() (r0 nvml.GpuFabricInfo, ret nvml.Return) {
	v, ret := h.read("GetGpuFabricInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetGpuFabricInfo()
	}
	return
}

func (h device) GetCpuAffinity(a0 int) (r0 []uint, ret nvml.Return) {
	v, ret := h.read("GetCpuAffinity")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetCpuAffinity(a0)
	}
	return
}

func (h device) GetCpuAffinityWithinScope(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	v, ret := h.read("GetCpuAffinityWithinScope")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetCpuAffinityWithinScope(a0, a1)
	}
	return
}

func (h device) GetMemoryAffinity(a0 int, a1 nvml.AffinityScope) (r0 []uint, ret nvml.Return) {
	v, ret := h.read("GetMemoryAffinity")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetMemoryAffinity(a0, a1)
	}
	return
}

func (h device) GetTopologyCommonAncestor(a0 nvml.Device) (r0 nvml.GpuTopologyLevel, ret nvml.Return) {
	v, ret := h.read("GetTopologyCommonAncestor")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetTopologyCommonAncestor(a0)
	}
	return
}

func (h device) GetP2PStatus(a0 nvml.Device, a1 nvml.GpuP2PCapsIndex) (r0 nvml.GpuP2PStatus, ret nvml.Return) {
	v, ret := h.read("GetP2PStatus")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetP2PStatus(a0, a1)
	}
	return
}

func (h device) GetPowerUsage() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetPowerUsage")
	if ret == nvml.SUCCESS {
		r0 = v.GetPowerUsage()
	}
	return
}

func (h device) GetPowerManagementMode() (r0 nvml.EnableState, ret nvml.Return) {
	v, ret := h.read("GetPowerManagementMode")
	if ret == nvml.SUCCESS {
		r0 = v.GetPowerManagementMode()
	}
	return
}

func (h device) GetPowerManagementLimit() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetPowerManagementLimit")
	if ret == nvml.SUCCESS {
		r0 = v.GetPowerManagementLimit()
	}
	return
}

func (h device) GetPowerManagementDefaultLimit() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetPowerManagementDefaultLimit")
	if ret == nvml.SUCCESS {
		r0 = v.GetPowerManagementDefaultLimit()
	}
	return
}

func (h device) GetEnforcedPowerLimit() (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetEnforcedPowerLimit")
	if ret == nvml.SUCCESS {
		r0 = v.GetEnforcedPowerLimit()
	}
	return
}

func (h device) GetPowerManagementLimitConstraints() (r0 uint32, r1 uint32, ret nvml.Return) {
	v, ret := h.read("GetPowerManagementLimitConstraints")
	if ret == nvml.SUCCESS {
		r0, r1 = v.GetPowerManagementLimitConstraints()
	}
	return
}

func (h device) GetTemperature(a0 nvml.TemperatureSensors) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetTemperature")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetTemperature(a0)
	}
	return
}

func (h device) GetTemperatureThreshold(a0 nvml.TemperatureThresholds) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetTemperatureThreshold")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetTemperatureThreshold(a0)
	}
	return
}

func (h device) GetMaxClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetMaxClockInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetMaxClockInfo(a0)
	}
	return
}

func (h device) GetClockInfo(a0 nvml.ClockType) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetClockInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetClockInfo(a0)
	}
	return
}

func (h device) GetPerformanceState() (r0 nvml.Pstates, ret nvml.Return) {
	v, ret := h.read("GetPerformanceState")
	if ret == nvml.SUCCESS {
		r0 = v.GetPerformanceState()
	}
	return
}

func (h device) GetCurrentClocksEventReasons() (r0 uint64, ret nvml.Return) {
	v, ret := h.read("GetCurrentClocksEventReasons")
	if ret == nvml.SUCCESS {
		r0 = v.GetCurrentClocksEventReasons()
	}
	return
}

func (h device) GetUtilizationRates() (r0 nvml.Utilization, ret nvml.Return) {
	v, ret := h.read("GetUtilizationRates")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetUtilizationRates()
	}
	return
}

func (h device) GetEncoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	v, ret := h.read("GetEncoderUtilization")
	if ret == nvml.SUCCESS {
		r0, r1 = v.GetEncoderUtilization()
	}
	return
}

func (h device) GetDecoderUtilization() (r0 uint32, r1 uint32, ret nvml.Return) {
	v, ret := h.read("GetDecoderUtilization")
	if ret == nvml.SUCCESS {
		r0, r1 = v.GetDecoderUtilization()
	}
	return
}

func (h device) GetPcieThroughput(a0 nvml.PcieUtilCounter) (r0 uint32, ret nvml.Return) {
	v, ret := h.read("GetPcieThroughput")
	if ret == nvml.SUCCESS {
		r0 = v.GetPcieThroughput(a0)
	}
	return
}

func (h device) GetEccMode() (r0 nvml.EnableState, r1 nvml.EnableState, ret nvml.Return) {
	v, ret := h.read("GetEccMode")
	if ret == nvml.SUCCESS {
		r0, r1 = v.GetEccMode()
	}
	return
}

func (h device) GetTotalEccErrors(a0 nvml.MemoryErrorType, a1 nvml.EccCounterType) (r0 uint64, ret nvml.Return) {
	v, ret := h.read("GetTotalEccErrors")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetTotalEccErrors(a0, a1)
	}
	return
}

func (h device) GetRetiredPages(a0 nvml.PageRetirementCause) (r0 []uint64, ret nvml.Return) {
	v, ret := h.read("GetRetiredPages")
	if ret == nvml.SUCCESS {
		r0 = v.GetRetiredPages(a0)
	}
	return
}

func (h device) GetComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetComputeRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetComputeRunningProcesses()
	}
	return
}

func (h device) GetGraphicsRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetGraphicsRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetGraphicsRunningProcesses()
	}
	return
}

func (h device) GetProcessUtilization(a0 uint64) (r0 []nvml.ProcessUtilizationSample, ret nvml.Return) {
	v, ret := h.read("GetProcessUtilization")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetProcessUtilization(a0)
	}
	return
}

func (h device) GetGridLicensableFeatures() (r0 nvml.GridLicensableFeatures, ret nvml.Return) {
	v, ret := h.read("GetGridLicensableFeatures")
	if ret == nvml.SUCCESS {
		r0 = v.GetGridLicensableFeatures()
	}
	return
}

func (h migDevice) GpmQueryDeviceSupport() (r0 nvml.GpmSupport, ret nvml.Return) {
	v, ret := h.read("GpmQueryDeviceSupport")
	if ret == nvml.SUCCESS {
		r0 = v.GpmQueryDeviceSupport()
	}
	return
}

func (h migDevice) IsMigDeviceHandle() (r0 bool, ret nvml.Return) {
	v, ret := h.read("IsMigDeviceHandle")
	if ret == nvml.SUCCESS {
		r0 = v.IsMigDeviceHandle()
	}
	return
}

func (h migDevice) GetUUID() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetUUID")
	if ret == nvml.SUCCESS {
		r0 = v.GetUUID()
	}
	return
}

func (h migDevice) GetName() (r0 string, ret nvml.Return) {
	v, ret := h.read("GetName")
	if ret == nvml.SUCCESS {
		r0 = v.GetName()
	}
	return
}

func (h migDevice) GetIndex() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetIndex")
	if ret == nvml.SUCCESS {
		r0 = v.GetIndex()
	}
	return
}

func (h migDevice) GetGpuInstanceId() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetGpuInstanceId")
	if ret == nvml.SUCCESS {
		r0 = v.GetGpuInstanceId()
	}
	return
}

func (h migDevice) GetComputeInstanceId() (r0 int, ret nvml.Return) {
	v, ret := h.read("GetComputeInstanceId")
	if ret == nvml.SUCCESS {
		r0 = v.GetComputeInstanceId()
	}
	return
}

func (h migDevice) GetAttributes() (r0 nvml.DeviceAttributes, ret nvml.Return) {
	v, ret := h.read("GetAttributes")
	if ret == nvml.SUCCESS {
		r0 = v.GetAttributes()
	}
	return
}

func (h migDevice) GetMemoryInfo_v2() (r0 nvml.Memory_v2, ret nvml.Return) {
	v, ret := h.read("GetMemoryInfo_v2")
	if ret == nvml.SUCCESS {
		r0 = v.GetMemoryInfo_v2()
	}
	return
}

func (h migDevice) GetMemoryInfo() (r0 nvml.Memory, ret nvml.Return) {
	v, ret := h.read("GetMemoryInfo")
	if ret == nvml.SUCCESS {
		r0 = v.GetMemoryInfo()
	}
	return
}

func (h migDevice) GetComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetComputeRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetComputeRunningProcesses()
	}
	return
}

func (h migDevice) GetGraphicsRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetGraphicsRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetGraphicsRunningProcesses()
	}
	return
}

func (h migDevice) GetMPSComputeRunningProcesses() (r0 []nvml.ProcessInfo, ret nvml.Return) {
	v, ret := h.read("GetMPSComputeRunningProcesses")
	if ret == nvml.SUCCESS {
		r0 = v.GetMPSComputeRunningProcesses()
	}
	return
}

func (h gpuInstanceHandle) GetComputeInstanceProfileInfo(a0 int, a1 int) (r0 nvml.ComputeInstanceProfileInfo, ret nvml.Return) {
	v, ret := h.read("GetComputeInstanceProfileInfo")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetComputeInstanceProfileInfo(a0, a1)
	}
	return
}

func (h gpuInstanceHandle) ComputeInstanceProfileName(a0 int) (r0 string, ret nvml.Return) {
	v, ret := h.read("ComputeInstanceProfileName")
	if ret == nvml.SUCCESS {
		r0, ret = v.ComputeInstanceProfileName(a0)
	}
	return
}

func (h gpuInstanceHandle) GetComputeInstancePossiblePlacements(a0 *nvml.ComputeInstanceProfileInfo) (r0 []nvml.ComputeInstancePlacement, ret nvml.Return) {
	v, ret := h.read("GetComputeInstancePossiblePlacements")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetComputeInstancePossiblePlacements(a0)
	}
	return
}

func (h gpuInstanceHandle) GetComputeInstanceRemainingCapacity(a0 *nvml.ComputeInstanceProfileInfo) (r0 int, ret nvml.Return) {
	v, ret := h.read("GetComputeInstanceRemainingCapacity")
	if ret == nvml.SUCCESS {
		r0, ret = v.GetComputeInstanceRemainingCapacity(a0)
	}
	return
}
