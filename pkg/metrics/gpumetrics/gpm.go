package gpumetrics

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// gpmSymbols are the functions of NVML's GPM, which measures between two samples.
var gpmSymbols = []string{"nvmlGpmQueryDeviceSupport", "nvmlGpmSampleAlloc", "nvmlGpmSampleFree", "nvmlGpmSampleGet", "nvmlGpmMetricsGet"}

// symbolGPMInstance is the one for partitions, which is newer.
const symbolGPMInstance = "nvmlGpmMigSampleGet"

// highestPercentage is the highest value that counts as a percentage measured a little
// late. A higher one comes from counters that started again.
const highestPercentage = 105

// gpmSampler holds the sample buffers of a device. The library allocates them when they
// are first needed, and they must be freed. Those of a partition point to its handle, so NVML
// crashes on them once it has been shut down.
type gpmSampler struct {
	// supported says whether the device has GPM, nil before NVML was asked.
	supported *bool
	// last is the latest sample, taken at a time, if taken; spare is for the next.
	last, spare nvml.GpmSample
	taken       bool
	at          time.Time
	// values are those of the reader's metrics between the last two samples, the first
	// of which was taken at since.
	values []Value
	since  time.Time
}

// free frees the buffers. NVML refuses once the driver has been given back; they are then freed
// when the process exits.
func (s *gpmSampler) free(lib nvml.Interface) error {
	var errs []error
	for _, sample := range []nvml.GpmSample{s.last, s.spare} {
		if sample == nil {
			continue
		}
		if ret := lib.GpmSampleFree(sample); ret != nvml.SUCCESS && ret != nvml.ERROR_UNINITIALIZED {
			errs = append(errs, fmt.Errorf("free an NVML GPM sample: %w", ret))
		}
	}
	*s = gpmSampler{}
	return errors.Join(errs...)
}

// allocate makes the buffers.
func (s *gpmSampler) allocate(lib nvml.Interface) nvml.Return {
	for _, sample := range []*nvml.GpmSample{&s.last, &s.spare} {
		if *sample != nil {
			continue
		}
		buffer, ret := lib.GpmSampleAlloc()
		if ret != nvml.SUCCESS {
			return ret
		}
		*sample = buffer
	}
	return nvml.SUCCESS
}

// metric is the value of a field that GPM measures.
func (r *reading) metric(f *field) Value {
	values := r.metrics()
	if values == nil {
		return Value{}
	}
	r.measuredSince(r.state.sampler.since)
	value := values[r.reader.metricIndex[f.metric.id]]
	value.Number /= f.metric.divisor
	return value
}

// metrics are the values of the reader's metrics in NVML's units, or nil.
func (r *reading) metrics() []Value {
	values, _ := once(r, "GPM", func() ([]Value, nvml.Return) { return r.measure(), nvml.SUCCESS })
	return values
}

// measure takes a sample and compares it with the one before.
func (r *reading) measure() []Value {
	s := &r.state.sampler
	if r.lost || !r.reader.gpmUsable || r.instance != nil && !r.reader.symbols.Has(symbolGPMInstance) || !r.supportsGPM(s) {
		return nil
	}
	if elapsed := r.now.Sub(s.at); s.taken && elapsed >= 0 && elapsed < shortest {
		return s.values
	}
	s.values = nil
	paused := r.instance != nil && (r.blocked || !r.now.After(r.gpuState.pause.until))
	if paused || !r.ok("GPM sample buffer", s.allocate(r.reader.lib)) || !r.ok("GPM sample", r.sample(s)) {
		s.taken = false
		return nil
	}
	before := s.taken
	s.since = s.at
	s.last, s.spare = s.spare, s.last
	s.taken, s.at = true, r.now
	if before {
		s.values = r.compare(s.spare, s.last)
	}
	return s.values
}

// supportsGPM asks NVML once whether the device has GPM.
func (r *reading) supportsGPM(s *gpmSampler) bool {
	if s.supported == nil {
		support, ret := r.reader.lib.GpmQueryDeviceSupport(r.gpuDev)
		switch ret {
		case nvml.SUCCESS, nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_FUNCTION_NOT_FOUND:
			s.supported = new(ret == nvml.SUCCESS && support.IsSupportedDevice != 0)
		default:
			r.ok("support of GPM", ret)
			return false
		}
	}
	return *s.supported
}

// sample fills the spare buffer.
func (r *reading) sample(s *gpmSampler) (ret nvml.Return) {
	if r.instance != nil {
		ret = r.reader.lib.GpmMigSampleGet(r.gpuDev, r.instance.ID, s.spare)
		if ret == nvml.ERROR_UNKNOWN {
			r.gpuState.pause.begin(r.now)
		}
	} else {
		ret = r.reader.lib.GpmSampleGet(r.dev, s.spare)
	}

	if ret == inventory.NoAnswer {
		s.spare = nil // NVML may still write to it. It is freed when the call returns.
	}
	return ret
}

// compare gives the metrics between two samples.
func (r *reading) compare(before, after nvml.GpmSample) []Value {
	get := &r.reader.metricsGet
	get.NumMetrics, get.Sample1, get.Sample2 = uint32(len(r.reader.metricIDs)), before, after
	for i, id := range r.reader.metricIDs {
		get.Metrics[i] = nvml.GpmMetric{MetricId: uint32(id)}
	}
	ret := r.reader.lib.GpmMetricsGet(get)
	get.Sample1, get.Sample2 = nil, nil
	if !r.ok("GPM metrics", ret) {
		return nil
	}
	values := make([]Value, len(r.reader.metricIDs))
	for i, id := range r.reader.metricIDs {
		if m := get.Metrics[i]; r.ok("GPM metric", nvml.Return(m.NvmlReturn)) {
			values[i] = measured(id, m.Value)
		}
	}
	return values
}

// measured is a metric's value, absent if it cannot be true.
func measured(id nvml.GpmMetricId, value float64) Value {
	if math.IsNaN(value) || math.IsInf(value, 0) || value < 0 {
		return Value{}
	}
	if isPercentage(id) {
		if value > highestPercentage {
			return Value{}
		}
		value = min(value, 100)
	}
	return Value{Number: value, Present: true}
}

// isPercentage tells percentages from rates (nvml.h).
func isPercentage(id nvml.GpmMetricId) bool { return id < nvml.GPM_METRIC_PCIE_TX_PER_SEC }
