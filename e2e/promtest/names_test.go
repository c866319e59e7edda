package promtest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/metrics/exporter"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
)

type renamedMetric struct {
	oldName, newName string
	factor           float64
}

// renamedMetrics are from dcgm-exporter 4.9's release notes and list of fields, without DCGM_FI_. The
// factor turns a value of the old name into one of the new name.
var renamedMetrics = []renamedMetric{
	{"DEV_SM_CLOCK", "DEV_SM_CLOCK_HERTZ", 1e6},
	{"DEV_MEM_CLOCK", "DEV_MEMORY_CLOCK_HERTZ", 1e6},
	{"DEV_TOTAL_ENERGY_CONSUMPTION", "DEV_GPU_ENERGY_JOULES_TOTAL", 0.001},
	{"DEV_GPU_UTIL", "DEV_GPU_UTIL_RATIO", 0.01},
	{"DEV_MEM_COPY_UTIL", "DEV_MEMORY_UTIL_RATIO", 0.01},
	{"DEV_ENC_UTIL", "DEV_ENC_UTIL_RATIO", 0.01},
	{"DEV_DEC_UTIL", "DEV_DEC_UTIL_RATIO", 0.01},
	{"DEV_FB_TOTAL", "DEV_FB_CAPACITY_BYTES", 1 << 20},
	{"DEV_FB_FREE", "DEV_FB_FREE_BYTES", 1 << 20},
	{"DEV_FB_USED", "DEV_FB_USED_BYTES", 1 << 20},
	{"DEV_FB_RESERVED", "DEV_FB_RESERVED_BYTES", 1 << 20},
	{"DEV_NVLINK_BANDWIDTH_TOTAL", "DEV_NVLINK_THROUGHPUT_BYTES_PER_SECOND", 1e6},
	{"DEV_MEMORY_TEMP", "DEV_MEMORY_TEMP_CELSIUS", 1},
	{"DEV_GPU_TEMP", "DEV_GPU_TEMP_CELSIUS", 1},
	{"DEV_POWER_USAGE", "DEV_BOARD_POWER_WATTS", 1},
	{"DEV_PCIE_REPLAY_COUNTER", "DEV_PCIE_REPLAY_TOTAL", 1},
	{"DEV_XID_ERRORS", "DEV_XID_ERROR", 1},
	{"DEV_UNCORRECTABLE_REMAPPED_ROWS", "DEV_ROW_REMAP_UNCORRECTABLE_TOTAL", 1},
	{"DEV_CORRECTABLE_REMAPPED_ROWS", "DEV_ROW_REMAP_CORRECTABLE_TOTAL", 1},
	{"DEV_ROW_REMAP_FAILURE", "DEV_ROW_REMAP_FAILED", 1},
	{"PROF_GR_ENGINE_ACTIVE", "PROF_GR_ENGINE_UTIL_RATIO", 1},
	{"PROF_PIPE_TENSOR_ACTIVE", "PROF_TENSOR_UTIL_RATIO", 1},
	{"PROF_DRAM_ACTIVE", "PROF_DRAM_UTIL_RATIO", 1},
	{"PROF_SM_ACTIVE", "PROF_SM_UTIL_RATIO", 1},
	{"PROF_SM_OCCUPANCY", "PROF_SM_OCCUPANCY_RATIO", 1},
	{"PROF_PIPE_FP16_ACTIVE", "PROF_FP16_UTIL_RATIO", 1},
	{"PROF_PIPE_FP32_ACTIVE", "PROF_FP32_UTIL_RATIO", 1},
	{"PROF_PIPE_FP64_ACTIVE", "PROF_FP64_UTIL_RATIO", 1},
	// These are from the files that users of 4.9 have published.
	{"DEV_ENFORCED_POWER_LIMIT", "DEV_BOARD_POWER_LIMIT_ENFORCED_WATTS", 1},
	{"DEV_MAX_MEM_CLOCK", "DEV_MEMORY_MAX_CLOCK_HERTZ", 1e6},
	{"DEV_MAX_SM_CLOCK", "DEV_SM_MAX_CLOCK_HERTZ", 1e6},
	{"DEV_PSTATE", "DEV_GPU_PSTATE", 1},
}

// alwaysZero are the fields in which the fake GPU has no other value.
var alwaysZero = []string{
	"DEV_ENC_UTIL", "DEV_DEC_UTIL", "DEV_PCIE_REPLAY_COUNTER", "DEV_UNCORRECTABLE_REMAPPED_ROWS", "DEV_CORRECTABLE_REMAPPED_ROWS", "PROF_PIPE_FP64_ACTIVE",
	"DEV_PSTATE",
}

// comparedElsewhere matches counters that the fake H100 lacks or never raises. A test in gpumetrics gives them values.
var comparedElsewhere = regexp.MustCompile("_THROTTLE_SECONDS_|_PAGE_RETIRED_|_NVLINK_CRC_")

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// exportBothNames serves the metrics of a fake GPU that is busy and has faults, and returns the address.
func exportBothNames(t *testing.T) string {
	t.Helper()
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"h100-sxm5-80gb", "h100-sxm5-80gb"}})
	noError(t, err)
	noError(t, machine.SetLoad("0", fakegpu.Load{GPUPercent: 57, MemoryPercent: 23, MemoryBytes: 3 << 30}))
	noError(t, machine.UpdateCondition("0", func(c *fakegpu.Condition) { c.MemoryRepair = "failed" }))

	var names []string
	for _, m := range renamedMetrics {
		names = append(names, "DCGM_FI_"+m.oldName)
	}
	reader, err := gpumetrics.NewReader(machine.NVML(), gpumetrics.WithBothNames(append(names, "DCGM_FI_DRIVER_VERSION")))
	noError(t, err)
	source := inventory.NewNVML(inventory.Options{Library: machine.NVML(), SysFS: machine.SysFS()})
	t.Cleanup(func() { noError(t, errors.Join(reader.Close(), source.Close())) })
	node, err := source.Snapshot(t.Context())
	noError(t, err)
	node.GPUs[0].XIDs = []inventory.XID{{Code: 95, Count: 1, First: time.Now(), Last: time.Now()}}

	e := exporter.New(exporter.Options{Fields: reader.Fields(), Hostname: "node-a"})
	e.SetOwners(ownership.Snapshot{Time: time.Now().Add(-time.Minute)}, time.Now())
	handler, err := e.Handler()
	noError(t, err)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e.Update(reader.Read(context.WithoutCancel(r.Context()), node, time.Now()))
		handler.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestOldAndNewNamesGiveEqualResults(t *testing.T) {
	s := start(t, Options{Targets: []string{exportBothNames(t)}})
	query := func(expression string, at time.Time) []Series {
		t.Helper()
		series, err := s.Query(t.Context(), expression, at)
		noError(t, err)
		return series
	}

	// Rates need two readings, and on a busy machine a scrape can time out.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var at time.Time
	for {
		noError(t, s.WaitScrapes(ctx, 1))
		// No scrape from before this time is still being stored.
		at = time.Now().Add(-time.Second)
		if len(query("DCGM_FI_PROF_SM_ACTIVE and DCGM_FI_DEV_NVLINK_BANDWIDTH_TOTAL and DCGM_FI_DEV_GPU_UTIL", at)) == 2 {
			break
		}
	}

	for _, m := range renamedMetrics {
		// The series match only if all of their labels are equal.
		differences := query(fmt.Sprintf("DCGM_FI_%s - DCGM_FI_%s * %g", m.newName, m.oldName, m.factor), at)
		values := query("max(DCGM_FI_"+m.newName+")", at)
		if len(differences) != 2 || len(values) != 1 {
			t.Errorf("%s and %s match in %d series, want one for each GPU", m.oldName, m.newName, len(differences))
			continue
		}

		value := values[0].Samples[0].Value
		if value == 0 && !slices.Contains(alwaysZero, m.oldName) {
			t.Errorf("%s is 0, which says nothing about its unit", m.newName)
		}
		for _, difference := range differences {
			if math.Abs(difference.Samples[0].Value) > 1e-12*value {
				t.Errorf("%s is up to %v, and differs from %s by %v", m.newName, value, m.oldName, difference.Samples[0].Value)
			}
		}
	}

	const labeled = `DCGM_FI_DEV_GPU_UTIL_RATIO{hostname="node-a",Hostname="node-a",DCGM_FI_SYSTEM_DRIVER_VERSION="580.95.05",DCGM_FI_DRIVER_VERSION="580.95.05"} == 0.57`
	alerts := expressionsOfAlerts(t)
	for _, expression := range []string{labeled, `DCGM_FI_DEV_XID_ERROR{err_code="95"}`, alerts["ApportionGPUXid"], alerts["ApportionGPUMemoryDefect"]} {
		if series := query(expression, at); len(series) != 1 {
			t.Errorf("%s gives %v, want one series", expression, series)
		}
	}

	for _, f := range gpumetrics.Fields() {
		isCompared := func(m renamedMetric) bool { return "DCGM_FI_"+m.newName == f.Name }
		if f.OldName != "" && f.Type != gpumetrics.Label && !slices.ContainsFunc(renamedMetrics, isCompared) && !comparedElsewhere.MatchString(f.Name) {
			t.Errorf("%s is not compared with its old name", f.Name)
		}
	}
}
