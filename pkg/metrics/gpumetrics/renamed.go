package gpumetrics

import (
	"slices"
	"strings"
)

// unitChange converts a value, and the words for its unit in a help text. It has a divisor as well
// as a factor, because 57 * 0.01 is not 0.57.
type unitChange struct {
	from, to        string
	factor, divisor float64
}

var (
	sameUnit         = unitChange{factor: 1, divisor: 1}
	toHertz          = unitChange{"in MHz", "in hertz", 1e6, 1}
	toJoules         = unitChange{"in millijoules", "in joules", 1, 1000}
	toSeconds        = unitChange{"in nanoseconds", "in seconds", 1, 1e9}
	toRatio          = unitChange{"in percent", "as a ratio (0 to 1)", 1, percent}
	toBytes          = unitChange{"in MiB", "in bytes", mebibyte, 1}
	toBytesPerSecond = unitChange{"in MB (1000000 bytes)", "in bytes", 1e6, 1}
)

// renamed has the names that dcgm-exporter 4.9 uses for its default fields and for the other
// profiling fields, by their older names. The sources are its etc/default-counters.csv and go-dcgm's
// field IDs.
var renamed = map[string]struct {
	name string
	unit unitChange
}{
	"DCGM_FI_DEV_CORRECTABLE_REMAPPED_ROWS":   {"DCGM_FI_DEV_ROW_REMAP_CORRECTABLE_TOTAL", sameUnit},
	"DCGM_FI_DEV_DEC_UTIL":                    {"DCGM_FI_DEV_DEC_UTIL_RATIO", toRatio},
	"DCGM_FI_DEV_ENC_UTIL":                    {"DCGM_FI_DEV_ENC_UTIL_RATIO", toRatio},
	"DCGM_FI_DEV_FB_FREE":                     {"DCGM_FI_DEV_FB_FREE_BYTES", toBytes},
	"DCGM_FI_DEV_FB_RESERVED":                 {"DCGM_FI_DEV_FB_RESERVED_BYTES", toBytes},
	"DCGM_FI_DEV_FB_TOTAL":                    {"DCGM_FI_DEV_FB_CAPACITY_BYTES", toBytes},
	"DCGM_FI_DEV_FB_USED":                     {"DCGM_FI_DEV_FB_USED_BYTES", toBytes},
	"DCGM_FI_DEV_GPU_TEMP":                    {"DCGM_FI_DEV_GPU_TEMP_CELSIUS", sameUnit},
	"DCGM_FI_DEV_GPU_UTIL":                    {"DCGM_FI_DEV_GPU_UTIL_RATIO", toRatio},
	"DCGM_FI_DEV_MEMORY_TEMP":                 {"DCGM_FI_DEV_MEMORY_TEMP_CELSIUS", sameUnit},
	"DCGM_FI_DEV_MEM_CLOCK":                   {"DCGM_FI_DEV_MEMORY_CLOCK_HERTZ", toHertz},
	"DCGM_FI_DEV_MEM_COPY_UTIL":               {"DCGM_FI_DEV_MEMORY_UTIL_RATIO", toRatio},
	"DCGM_FI_DEV_NVLINK_BANDWIDTH_TOTAL":      {"DCGM_FI_DEV_NVLINK_THROUGHPUT_BYTES_PER_SECOND", toBytesPerSecond},
	"DCGM_FI_DEV_PCIE_REPLAY_COUNTER":         {"DCGM_FI_DEV_PCIE_REPLAY_TOTAL", sameUnit},
	"DCGM_FI_DEV_POWER_USAGE":                 {"DCGM_FI_DEV_BOARD_POWER_WATTS", sameUnit},
	"DCGM_FI_DEV_ROW_REMAP_FAILURE":           {"DCGM_FI_DEV_ROW_REMAP_FAILED", sameUnit},
	"DCGM_FI_DEV_SM_CLOCK":                    {"DCGM_FI_DEV_SM_CLOCK_HERTZ", toHertz},
	"DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION":    {"DCGM_FI_DEV_GPU_ENERGY_JOULES_TOTAL", toJoules},
	"DCGM_FI_DEV_UNCORRECTABLE_REMAPPED_ROWS": {"DCGM_FI_DEV_ROW_REMAP_UNCORRECTABLE_TOTAL", sameUnit},
	"DCGM_FI_DEV_XID_ERRORS":                  {"DCGM_FI_DEV_XID_ERROR", sameUnit},
	"DCGM_FI_DRIVER_VERSION":                  {"DCGM_FI_SYSTEM_DRIVER_VERSION", sameUnit},
	"DCGM_FI_PROF_DRAM_ACTIVE":                {"DCGM_FI_PROF_DRAM_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_GR_ENGINE_ACTIVE":           {"DCGM_FI_PROF_GR_ENGINE_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_PIPE_FP16_ACTIVE":           {"DCGM_FI_PROF_FP16_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_PIPE_FP32_ACTIVE":           {"DCGM_FI_PROF_FP32_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_PIPE_FP64_ACTIVE":           {"DCGM_FI_PROF_FP64_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_PIPE_TENSOR_ACTIVE":         {"DCGM_FI_PROF_TENSOR_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_SM_ACTIVE":                  {"DCGM_FI_PROF_SM_UTIL_RATIO", sameUnit},
	"DCGM_FI_PROF_SM_OCCUPANCY":               {"DCGM_FI_PROF_SM_OCCUPANCY_RATIO", sameUnit},

	// These optional fields are named as in the published files of users of 4.9.
	"DCGM_FI_DEV_BOARD_LIMIT_VIOLATION":             {"DCGM_FI_DEV_GPU_LIMIT_THROTTLE_SECONDS_TOTAL", toSeconds},
	"DCGM_FI_DEV_ENFORCED_POWER_LIMIT":              {"DCGM_FI_DEV_BOARD_POWER_LIMIT_ENFORCED_WATTS", sameUnit},
	"DCGM_FI_DEV_LOW_UTIL_VIOLATION":                {"DCGM_FI_DEV_GPU_LOW_UTIL_THROTTLE_SECONDS_TOTAL", toSeconds},
	"DCGM_FI_DEV_MAX_MEM_CLOCK":                     {"DCGM_FI_DEV_MEMORY_MAX_CLOCK_HERTZ", toHertz},
	"DCGM_FI_DEV_MAX_SM_CLOCK":                      {"DCGM_FI_DEV_SM_MAX_CLOCK_HERTZ", toHertz},
	"DCGM_FI_DEV_NVLINK_CRC_DATA_ERROR_COUNT_TOTAL": {"DCGM_FI_DEV_NVLINK_CRC_DATA_ERROR_TOTAL", sameUnit},
	"DCGM_FI_DEV_POWER_VIOLATION":                   {"DCGM_FI_DEV_GPU_POWER_THROTTLE_SECONDS_TOTAL", toSeconds},
	"DCGM_FI_DEV_PSTATE":                            {"DCGM_FI_DEV_GPU_PSTATE", sameUnit},
	"DCGM_FI_DEV_RELIABILITY_VIOLATION":             {"DCGM_FI_DEV_GPU_RELIABILITY_THROTTLE_SECONDS_TOTAL", toSeconds},
	"DCGM_FI_DEV_RETIRED_DBE":                       {"DCGM_FI_DEV_PAGE_RETIRED_DBE_TOTAL", sameUnit},
	"DCGM_FI_DEV_RETIRED_PENDING":                   {"DCGM_FI_DEV_PAGE_RETIRED_PENDING", sameUnit},
	"DCGM_FI_DEV_RETIRED_SBE":                       {"DCGM_FI_DEV_PAGE_RETIRED_SBE_TOTAL", sameUnit},
	"DCGM_FI_DEV_SYNC_BOOST_VIOLATION":              {"DCGM_FI_DEV_GPU_SYNC_BOOST_THROTTLE_SECONDS_TOTAL", toSeconds},
	"DCGM_FI_DEV_THERMAL_VIOLATION":                 {"DCGM_FI_DEV_GPU_THERMAL_THROTTLE_SECONDS_TOTAL", toSeconds},
}

// withNewNames adds a copy of each renamed field, with its new name and unit.
func withNewNames(fields []field) []field {
	for _, f := range fields {
		if now, ok := renamed[f.Name]; ok {
			f.OldName = f.Name
			f.Name = now.name
			f.Help = strings.Replace(f.Help, now.unit.from, now.unit.to, 1)
			f.standard = false
			fields = append(fields, f)
		}
	}
	return fields
}

// WithBothNames returns the names of fields, sorted, with both the old and the new name of each
// field that dcgm-exporter 4.9 renamed.
func WithBothNames(names []string) []string {
	both := slices.Clone(names)
	for old, now := range renamed {
		if slices.Contains(names, old) || slices.Contains(names, now.name) {
			both = append(both, old, now.name)
		}
	}
	slices.Sort(both)
	return slices.Compact(both)
}

// values reads all fields. A field with two names is read once, so that both have the same value.
func (r *reading) values() []Value {
	values := make([]Value, len(r.reader.fields))
	for i, first := range r.reader.firstName {
		if first == i {
			values[i] = r.value(i)
		} else {
			values[i] = values[first]
		}
	}

	for i := range values {
		if old := r.reader.fields[i].OldName; old != "" {
			unit := renamed[old].unit
			values[i].Number = values[i].Number * unit.factor / unit.divisor
		}
	}
	return values
}
