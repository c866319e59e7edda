//go:build linux && cgo

package nvmlquery

import "github.com/NVIDIA/go-nvml/pkg/nvml"

// Symbols says which functions a library has. A call of a missing one would end the process.
type Symbols interface {
	Has(functions ...string) bool
}

// FabricInfo calls nvmlDeviceGetGpuFabricInfo, or its successor if the library lacks it. Of the two
// successors it takes the newer, because nvml.h also deprecates all results of the other.
func FabricInfo(symbols Symbols, gpu nvml.Device) (nvml.GpuFabricInfo, nvml.Return) {
	if symbols.Has("nvmlDeviceGetGpuFabricInfo") {
		return gpu.GetGpuFabricInfo()
	}
	if !symbols.Has("nvmlDeviceGetGpuFabricInfo_v4") {
		return nvml.GpuFabricInfo{}, nvml.ERROR_FUNCTION_NOT_FOUND
	}

	newer, ret := gpu.GetGpuFabricInfo_v4()
	info := nvml.GpuFabricInfo{ClusterUuid: newer.ClusterUuid, Status: newer.Status, State: newer.State}
	// The old function reports the first clique of unicast pointers, and that type is sorted first (nvml.h).
	if newer.NumCliques > 0 && newer.Cliques[0].Type == nvml.GPU_FABRIC_CLIQUE_TYPE_UNICAST_POINTER {
		info.CliqueId = newer.Cliques[0].Id
	}
	return info, ret
}

// Temperature returns a GPU's temperature in degrees Celsius. It calls nvmlDeviceGetTemperature, or
// its successor if the library lacks it.
func Temperature(symbols Symbols, gpu nvml.Device) (uint32, nvml.Return) {
	if symbols.Has("nvmlDeviceGetTemperature") {
		return gpu.GetTemperature(nvml.TEMPERATURE_GPU)
	}
	if !symbols.Has("nvmlDeviceGetTemperatureV") {
		return 0, nvml.ERROR_FUNCTION_NOT_FOUND
	}
	return TemperatureV(gpu)
}

// TemperatureV calls nvmlDeviceGetTemperatureV. go-nvml makes this call through a struct that bypasses
// any wrapper of the handle, so a wrapper that must see the call has a method of this name.
func TemperatureV(gpu nvml.Device) (uint32, nvml.Return) {
	if wrapper, ok := gpu.(interface{ TemperatureV() (uint32, nvml.Return) }); ok {
		return wrapper.TemperatureV()
	}

	temperature, ret := gpu.GetTemperatureV().V1()
	return uint32(temperature.Temperature), ret
}
