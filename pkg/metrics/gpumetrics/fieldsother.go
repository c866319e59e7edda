package gpumetrics

import (
	"fmt"
	"strconv"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

func errorFields() []field {
	ecc := func(kind nvml.MemoryErrorType, since nvml.EccCounterType) source {
		return call("nvmlDeviceGetTotalEccErrors", func(d nvml.Device) (uint64, nvml.Return) { return d.GetTotalEccErrors(kind, since) })
	}
	type remapped struct {
		correctable, uncorrectable int
		pending, failed            bool
	}
	rows := parts("nvmlDeviceGetRemappedRows", func(d nvml.Device) (r remapped, ret nvml.Return) {
		r.correctable, r.uncorrectable, r.pending, r.failed, ret = d.GetRemappedRows()
		return r, ret
	})
	counts := source{symbols: inventory.EventSymbols, number: (*reading).countXIDs, known: true}
	const corrected, uncorrected = nvml.MEMORY_ERROR_TYPE_CORRECTED, nvml.MEMORY_ERROR_TYPE_UNCORRECTED
	return []field{
		gauge("DCGM_FI_DEV_XID_ERRORS", "Code of the most recent unresolved critical error (XID), or 0 if there is none. Errors that an application caused are ignored.", source{symbols: inventory.EventSymbols, number: (*reading).lastXID, known: true, explain: meaningOfXID}).standardField(),
		counter("DCGM_EXP_XID_ERRORS_TOTAL", "Number of critical errors (XIDs), for each error code (label xid).", counts).by(ByXID),
		gauge("DCGM_EXP_XID_ERRORS_COUNT", "Number of critical errors (XIDs) in the last five minutes, for each error code (label xid).", counts).by(ByXID),
		counter("DCGM_FI_DEV_ECC_SBE_VOL_TOTAL", "Corrected memory errors since the driver was loaded.", ecc(corrected, nvml.VOLATILE_ECC)),
		counter("DCGM_FI_DEV_ECC_DBE_VOL_TOTAL", "Uncorrected memory errors since the driver was loaded.", ecc(uncorrected, nvml.VOLATILE_ECC)),
		counter("DCGM_FI_DEV_ECC_SBE_AGG_TOTAL", "Corrected memory errors over the GPU's lifetime.", ecc(corrected, nvml.AGGREGATE_ECC)),
		counter("DCGM_FI_DEV_ECC_DBE_AGG_TOTAL", "Uncorrected memory errors over the GPU's lifetime.", ecc(uncorrected, nvml.AGGREGATE_ECC)),
		counter("DCGM_FI_DEV_RETIRED_SBE", "Memory pages retired because of corrected errors.", fieldValue(nvml.FI_DEV_RETIRED_SBE)),
		counter("DCGM_FI_DEV_RETIRED_DBE", "Memory pages retired because of uncorrected errors.", fieldValue(nvml.FI_DEV_RETIRED_DBE)),
		gauge("DCGM_FI_DEV_RETIRED_PENDING", "1 if memory pages will be retired at the next reboot, else 0.", fieldValue(nvml.FI_DEV_RETIRED_PENDING)),
		counter("DCGM_FI_DEV_UNCORRECTABLE_REMAPPED_ROWS", "Memory rows remapped because of uncorrected errors.", rows(func(r remapped) float64 { return float64(r.uncorrectable) })).standardField(),
		counter("DCGM_FI_DEV_CORRECTABLE_REMAPPED_ROWS", "Memory rows remapped because of corrected errors.", rows(func(r remapped) float64 { return float64(r.correctable) })).standardField(),
		gauge("DCGM_FI_DEV_ROW_REMAP_FAILURE", "1 if a memory row could not be remapped, else 0.", rows(func(r remapped) float64 { return truth(r.failed) })).standardField(),
		gauge("DCGM_FI_DEV_ROW_REMAP_PENDING", "1 if memory rows will be remapped at the next GPU reset, else 0.", rows(func(r remapped) float64 { return truth(r.pending) })),
	}
}

func truth(value bool) float64 {
	if value {
		return 1
	}
	return 0
}

func linkFields() []field {
	link := func(id uint32) source {
		s := fieldValue(id)
		s.field.ids[0].scope = allLinks
		return s
	}
	bandwidth := link(nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_TX)
	bandwidth.field.ids = append(bandwidth.field.ids, fieldID{id: nvml.FI_DEV_NVLINK_THROUGHPUT_DATA_RX, scope: allLinks})
	// NVML counts KiB.
	bandwidth.field.rate, bandwidth.field.divisor = true, 1e6/1024
	pcie := func(symbol string, read func(nvml.Device) (int, nvml.Return)) source { return call(symbol, read) }
	return []field{
		// DCGM's own list calls this a counter, but DCGM gives a rate.
		gauge("DCGM_FI_DEV_NVLINK_BANDWIDTH_TOTAL", "Data sent and received over all NVLink connections since the last sample, in MB (1000000 bytes) per second.", bandwidth).standardField(),
		counter("DCGM_FI_DEV_NVLINK_CRC_FLIT_ERROR_COUNT_TOTAL", "Flow control checksum (CRC) errors on all NVLink connections.", fieldValue(nvml.FI_DEV_NVLINK_CRC_FLIT_ERROR_COUNT_TOTAL)),
		counter("DCGM_FI_DEV_NVLINK_CRC_DATA_ERROR_COUNT_TOTAL", "Data checksum (CRC) errors on all NVLink connections.", fieldValue(nvml.FI_DEV_NVLINK_CRC_DATA_ERROR_COUNT_TOTAL)),
		counter("DCGM_FI_DEV_NVLINK_REPLAY_ERROR_COUNT_TOTAL", "Packets retransmitted on all NVLink connections.", fieldValue(nvml.FI_DEV_NVLINK_REPLAY_ERROR_COUNT_TOTAL)),
		counter("DCGM_FI_DEV_NVLINK_RECOVERY_ERROR_COUNT_TOTAL", "Error recoveries on all NVLink connections.", fieldValue(nvml.FI_DEV_NVLINK_RECOVERY_ERROR_COUNT_TOTAL)),
		counter("DCGM_FI_DEV_PCIE_REPLAY_COUNTER", "Packets retransmitted on the PCIe link.", pcie("nvmlDeviceGetPcieReplayCounter", nvml.Device.GetPcieReplayCounter)).standardField(),
		gauge("DCGM_FI_DEV_PCIE_LINK_GEN", "Current generation of the PCIe link.", pcie("nvmlDeviceGetCurrPcieLinkGeneration", nvml.Device.GetCurrPcieLinkGeneration)),
		gauge("DCGM_FI_DEV_PCIE_LINK_WIDTH", "Current number of lanes of the PCIe link.", pcie("nvmlDeviceGetCurrPcieLinkWidth", nvml.Device.GetCurrPcieLinkWidth)),
		gauge("DCGM_FI_DEV_PCIE_MAX_LINK_GEN", "Maximum generation of the PCIe link.", pcie("nvmlDeviceGetMaxPcieLinkGeneration", nvml.Device.GetMaxPcieLinkGeneration).once()),
		gauge("DCGM_FI_DEV_PCIE_MAX_LINK_WIDTH", "Maximum number of lanes of the PCIe link.", pcie("nvmlDeviceGetMaxPcieLinkWidth", nvml.Device.GetMaxPcieLinkWidth).once()),
	}
}

// profilingFields are those that NVML measures by GPM, on Hopper and newer.
func profilingFields() []field {
	ratio := func(name, help string, id nvml.GpmMetricId) field {
		return gauge("DCGM_FI_PROF_"+name, "Ratio (0 to 1) of "+help, gpmRatio(id)).perInstance()
	}
	bytes := func(name, help string, id nvml.GpmMetricId) field {
		return gauge("DCGM_FI_PROF_"+name, help+", in bytes per second.", gpmBytes(id))
	}
	return []field{
		ratio("GR_ENGINE_ACTIVE", "the time in which the compute or graphics engine was busy.", nvml.GPM_METRIC_GRAPHICS_UTIL).standardField(),
		ratio("SM_ACTIVE", "the streaming multiprocessors (SMs) that were busy, averaged over time.", nvml.GPM_METRIC_SM_UTIL),
		ratio("SM_OCCUPANCY", "the active warps to the maximum number of warps.", nvml.GPM_METRIC_SM_OCCUPANCY),
		ratio("PIPE_TENSOR_ACTIVE", "the time in which the tensor cores were busy.", nvml.GPM_METRIC_ANY_TENSOR_UTIL).standardField(),
		ratio("PIPE_FP64_ACTIVE", "the time in which the FP64 units were busy.", nvml.GPM_METRIC_FP64_UTIL),
		ratio("PIPE_FP32_ACTIVE", "the time in which the FP32 units were busy.", nvml.GPM_METRIC_FP32_UTIL),
		ratio("PIPE_FP16_ACTIVE", "the time in which the FP16 units were busy.", nvml.GPM_METRIC_FP16_UTIL),
		ratio("DRAM_ACTIVE", "the memory bandwidth in use to the peak bandwidth.", nvml.GPM_METRIC_DRAM_BW_UTIL).standardField(),
		bytes("PCIE_TX_BYTES", "Data sent over PCIe, headers included", nvml.GPM_METRIC_PCIE_TX_PER_SEC).standardField(),
		bytes("PCIE_RX_BYTES", "Data received over PCIe, headers included", nvml.GPM_METRIC_PCIE_RX_PER_SEC).standardField(),
		bytes("NVLINK_TX_BYTES", "Data sent over NVLink", nvml.GPM_METRIC_NVLINK_TOTAL_TX_PER_SEC),
		bytes("NVLINK_RX_BYTES", "Data received over NVLink", nvml.GPM_METRIC_NVLINK_TOTAL_RX_PER_SEC),
	}
}

func identityFields() []field {
	driver := known(func(r *reading) (string, nvml.Return) { return r.node.DriverVersion.Raw, nvml.SUCCESS })
	brand := known(func(r *reading) (string, nvml.Return) { return r.gpu.Brand, nvml.SUCCESS })
	name := known(func(r *reading) (string, nvml.Return) { return r.gpu.ProductName, nvml.SUCCESS })
	library := known(func(r *reading) (string, nvml.Return) { return r.reader.lib.SystemGetNVMLVersion() })
	library.fixed = true
	return []field{
		text("DCGM_FI_DRIVER_VERSION", "Version of the NVIDIA driver.", driver).standardField(),
		text("DCGM_FI_NVML_VERSION", "Version of the NVML library.", library),
		text("DCGM_FI_CUDA_DRIVER_VERSION", "Highest version of CUDA that the driver supports.", known(cudaVersion)),
		text("DCGM_FI_DEV_NAME", "Product name of the GPU.", name),
		text("DCGM_FI_DEV_BRAND", "Brand of the GPU.", brand),
		text("DCGM_FI_DEV_SERIAL", "Serial number of the GPU's board.", label("nvmlDeviceGetSerial", nvml.Device.GetSerial)),
		text("DCGM_FI_DEV_VBIOS_VERSION", "Version of the GPU's VBIOS.", label("nvmlDeviceGetVbiosVersion", nvml.Device.GetVbiosVersion)),
		text("DCGM_FI_DEV_INFOROM_IMAGE_VER", "Version of the GPU's InfoROM image.", label("nvmlDeviceGetInforomImageVersion", nvml.Device.GetInforomImageVersion)),
		gauge("DCGM_FI_DEV_MIG_MODE", "1 if the GPU is in MIG mode, else 0.", migMode()),
		gauge("DCGM_FI_DEV_ECC_CURRENT", "1 if ECC is on, else 0.", call("nvmlDeviceGetEccMode", func(d nvml.Device) (nvml.EnableState, nvml.Return) {
			current, _, ret := d.GetEccMode()
			return current, ret
		})),
		gauge("DCGM_FI_DEV_PERSISTENCE_MODE", "1 if the driver stays loaded while nobody uses the GPU, else 0.", call("nvmlDeviceGetPersistenceMode", nvml.Device.GetPersistenceMode)),
		gauge("DCGM_FI_DEV_VGPU_LICENSE_STATUS", "1 if the GPU has a license for vGPU, else 0.", licenseStatus()).standardField(),
	}
}

// cudaVersion is DCGM's number: major in the thousands, minor in the tens.
func cudaVersion(r *reading) (string, nvml.Return) {
	var major, minor int
	if _, err := fmt.Sscanf(r.node.CUDADriverVersion.Raw, "%d.%d", &major, &minor); err != nil {
		return "", nvml.ERROR_NO_DATA
	}
	return strconv.Itoa(1000*major + 10*minor), nvml.SUCCESS
}

func migMode() source {
	return source{number: func(r *reading) (float64, nvml.Return) {
		if r.gpu.MIG.Enabled == nil {
			return 0, nvml.ERROR_NOT_SUPPORTED
		}
		return truth(*r.gpu.MIG.Enabled), nvml.SUCCESS
	}}
}

func licenseStatus() source {
	return source{
		symbols: []string{"nvmlDeviceGetGridLicensableFeatures_v4|nvmlDeviceGetGridLicensableFeatures_v3|nvmlDeviceGetGridLicensableFeatures_v2|nvmlDeviceGetGridLicensableFeatures"},
		number: func(r *reading) (float64, nvml.Return) {
			if r.state.unlicensable {
				return 0, nvml.SUCCESS
			}
			features, ret := r.dev.GetGridLicensableFeatures()
			if ret != nvml.SUCCESS || features.IsGridLicenseSupported == 0 {
				r.state.unlicensable = ret == nvml.SUCCESS
				return 0, ret
			}
			count := min(int(features.LicensableFeaturesCount), len(features.GridLicensableFeatures))
			for _, f := range features.GridLicensableFeatures[:count] {
				if nvml.GridLicenseFeatureCode(f.FeatureCode) == nvml.GRID_LICENSE_FEATURE_CODE_VGPU {
					return truth(f.FeatureState > 0), ret
				}
			}
			return 0, nvml.ERROR_NO_DATA
		},
	}
}
