package gpumetrics

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
)

func TestBothNamesOfAFieldHaveOneReading(t *testing.T) {
	d := plainDevice(&fieldNumbers{})
	megahertz := uint32(1000)
	d.GetClockInfoFunc = func(nvml.ClockType) (uint32, nvml.Return) {
		megahertz++
		return megahertz, nvml.SUCCESS
	}
	r := newReader(t, newMock(map[string]*mock.Device{uuid0: d}), "DCGM_FI_DEV_SM_CLOCK_HERTZ", "DCGM_FI_DEV_SM_CLOCK")

	wantValues(t, r, readOne(t, r, oneGPU(), time.Unix(0, 0)), map[string]Value{
		"DCGM_FI_DEV_SM_CLOCK_HERTZ": of(1_001_000_000), "DCGM_FI_DEV_SM_CLOCK": of(1001),
	})
}

// The test with Prometheus compares all names, but its fake GPU has only zeros in these fields.
func TestNewNamesOfFieldsThatAreUsuallyZero(t *testing.T) {
	want := map[string]Value{
		"DCGM_FI_DEV_ENC_UTIL_RATIO": of(0.11), "DCGM_FI_DEV_DEC_UTIL_RATIO": of(0.12), "DCGM_FI_DEV_PCIE_REPLAY_TOTAL": of(17),
		"DCGM_FI_DEV_ROW_REMAP_CORRECTABLE_TOTAL": of(4), "DCGM_FI_DEV_ROW_REMAP_UNCORRECTABLE_TOTAL": of(5),
		"DCGM_FI_PROF_FP64_UTIL_RATIO": of(0.05), "DCGM_FI_DEV_GPU_POWER_THROTTLE_SECONDS_TOTAL": of(1001e-9),
		"DCGM_FI_DEV_GPU_THERMAL_THROTTLE_SECONDS_TOTAL":     of(1002e-9),
		"DCGM_FI_DEV_GPU_SYNC_BOOST_THROTTLE_SECONDS_TOTAL":  of(1003e-9),
		"DCGM_FI_DEV_GPU_LIMIT_THROTTLE_SECONDS_TOTAL":       of(1004e-9),
		"DCGM_FI_DEV_GPU_LOW_UTIL_THROTTLE_SECONDS_TOTAL":    of(1005e-9),
		"DCGM_FI_DEV_GPU_RELIABILITY_THROTTLE_SECONDS_TOTAL": of(1006e-9),
		"DCGM_FI_DEV_PAGE_RETIRED_SBE_TOTAL":                 of(21),
		"DCGM_FI_DEV_PAGE_RETIRED_DBE_TOTAL":                 of(22),
		"DCGM_FI_DEV_PAGE_RETIRED_PENDING":                   of(1),
		"DCGM_FI_DEV_NVLINK_CRC_DATA_ERROR_TOTAL":            of(32),
	}
	lib := withGPM(newMock(map[string]*mock.Device{uuid0: plainDevice(&fieldNumbers{numbers: plainFields()})}), map[nvml.GpmMetricId]float64{nvml.GPM_METRIC_FP64_UTIL: 5})
	r := newReader(t, lib, slices.Sorted(maps.Keys(want))...)

	readOne(t, r, oneGPU(), time.Unix(0, 0))
	wantValues(t, r, readOne(t, r, oneGPU(), time.Unix(2, 0)), want)
}
