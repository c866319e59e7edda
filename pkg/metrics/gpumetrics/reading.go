package gpumetrics

import (
	"encoding/binary"
	"math"
	"strings"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

// reading is the reading of one device.
type reading struct {
	reader *Reader
	logger klog.Logger
	node   *inventory.Node
	gpu    *inventory.GPU
	// instance is nil for a GPU.
	instance *inventory.MIGInstance
	// dev is the handle of the device itself, gpuDev of the GPU that it is or lies on.
	dev, gpuDev nvml.Device
	// gpuState is that of a partition's GPU.
	state, gpuState *deviceState
	now             time.Time
	// since is the start of the period over which values were measured, zero if none was.
	since time.Time
	// energyDelay is how long the reading had lasted when the counter of energy was read.
	energyDelay time.Duration
	// lost is true once a call reported that the GPU is lost or hangs; no more are made.
	lost bool
	// blocked is true for a partition that NVML cannot read until it is opened again.
	blocked bool

	// made are the results of calls that several fields need, by name.
	made map[string]any
}

// once makes a call once in a reading.
func once[T any](r *reading, name string, read func() (T, nvml.Return)) (T, nvml.Return) {
	type result struct {
		value T
		ret   nvml.Return
	}
	if made, ok := r.made[name].(result); ok {
		return made.value, made.ret
	}
	value, ret := read()
	r.made[name] = result{value, ret}
	return value, ret
}

// ok says whether a value was read.
func (r *reading) ok(what string, ret nvml.Return) bool {
	switch ret {
	case nvml.SUCCESS:
		return true
	case nvml.ERROR_NOT_SUPPORTED, nvml.ERROR_FUNCTION_NOT_FOUND, nvml.ERROR_NOT_FOUND:
		return false
	case nvml.ERROR_GPU_IS_LOST, inventory.NoAnswer:
		r.lost = true
	case nvml.ERROR_UNKNOWN:
		r.lost = r.lost || r.isSilent()
	}
	r.logger.V(5).Info("Value cannot be read", "value", what, "gpu", r.gpu.UUID, "reason", ret.Error())
	return false
}

// isSilent reports whether the GPU's firmware does not answer. Each further call would take seconds.
func (r *reading) isSilent() bool {
	silent, _ := once(r, "silence", func() (bool, nvml.Return) {
		if r.gpuDev == nil || !r.reader.symbols.Has("nvmlDeviceGetMigMode") {
			return false, nvml.ERROR_NOT_SUPPORTED
		}
		_, _, ret := r.gpuDev.GetMigMode()
		return ret == nvml.ERROR_UNKNOWN && nvmlquery.ConfirmsSilence(r.reader.lib, r.gpuDev), ret
	})
	return silent
}

// value reads the field with an index in the reader's list.
func (r *reading) value(i int) Value {
	f := &r.reader.fields[i]
	switch {
	case !r.reader.usable[i] || r.instance != nil && !f.PerInstance:
		return Value{}
	case f.fixed && r.state.fixed[i].Present && (r.reachable() || f.Type == Label):
		return r.state.fixed[i]
	case !r.reachable() && !f.known:
		return Value{}
	}
	value := r.read(i, f)
	if f.fixed {
		r.state.fixed[i] = value
	}
	return value
}

func (r *reading) read(i int, f *field) Value {
	switch {
	case f.field != nil:
		return r.fieldValue(i, f)
	case f.metric != nil:
		return r.metric(f)
	case f.text != nil:
		words, ret := f.text(r)
		words = strings.TrimSpace(words)
		return Value{Text: words, Present: r.ok(f.Name, ret) && words != ""}
	}
	number, ret := f.number(r)
	if !r.ok(f.Name, ret) || f.By != "" && f.Type == Counter {
		return Value{}
	}
	if f.sampled {
		r.measuredSince(r.now.Add(-samplingPeriod))
	}
	value := Value{Number: number, Present: true}
	if f.explain != nil {
		value.Text = f.explain(number)
	}
	return value
}

// memoryInfo is a device's memory in bytes. The first version of NVML's call counts the
// memory that the driver reserves as used, and does not give its size.
type memoryInfo struct {
	total, used, free, reserved uint64
	reservedKnown               bool
}

func (r *reading) memoryInfo() (memoryInfo, nvml.Return) {
	return once(r, symbolMemory, func() (memoryInfo, nvml.Return) {
		m, ret := r.reader.symbols.Memory(r.dev)
		return memoryInfo{m.Total, m.Used, m.Free, m.Reserved, m.Version != 0}, ret
	})
}

func (r *reading) clocksEventReasons() (uint64, nvml.Return) {
	return once(r, "clocks event reasons", func() (uint64, nvml.Return) {
		if !r.reader.symbols.Has("nvmlDeviceGetCurrentClocksEventReasons") {
			// Older libraries know it by this name alone.
			return r.dev.GetCurrentClocksThrottleReasons()
		}
		return r.dev.GetCurrentClocksEventReasons()
	})
}

// utilization is that of NVML's last sampling period.
func (r *reading) utilization() (nvml.Utilization, nvml.Return) {
	return once(r, symbolUtilization, r.dev.GetUtilizationRates)
}

// energy is in millijoules.
func (r *reading) energy() (uint64, nvml.Return) {
	return once(r, symbolEnergy, func() (uint64, nvml.Return) {
		millijoules, ret := r.dev.GetTotalEnergyConsumption()
		r.energyDelay = time.Since(r.reader.began).Truncate(time.Second)
		return millijoules, ret
	})
}

// fieldValue is the sum of a field's NVML values, or its growth per second.
func (r *reading) fieldValue(i int, f *field) Value {
	values, ret := once(r, symbolFieldValues, func() ([]nvml.FieldValue, nvml.Return) {
		values := make([]nvml.FieldValue, len(r.reader.fieldIDs))
		for i, id := range r.reader.fieldIDs {
			values[i].FieldId, values[i].ScopeId = id.id, id.scope
		}
		return values, r.dev.GetFieldValues(values)
	})
	if !r.ok("field values", ret) {
		return Value{}
	}
	first, sum, micros := r.reader.firstID[i], 0.0, int64(0)
	for _, value := range values[first : first+len(f.field.ids)] {
		if !r.ok(f.Name, nvml.Return(value.NvmlReturn)) {
			return Value{}
		}
		number, ok := decode(value)
		if !ok {
			return Value{}
		}
		sum += number
		micros = max(micros, value.Timestamp)
	}
	switch {
	case f.field.most > 0 && sum > f.field.most:
		return Value{}
	case !f.field.rate:
		return Value{Number: sum / f.field.divisor, Present: true}
	}
	at := r.now
	if micros > 0 {
		// NVML uses wall-clock time, which may be adjusted.
		at = r.now.Add(time.UnixMicro(micros).Sub(r.now.Round(0)))
	}
	rate := &r.state.rates[i]
	perSecond, ok := rate.add(sum, at)
	if ok {
		r.measuredSince(rate.since)
	}
	return Value{Number: perSecond / f.field.divisor, Present: ok}
}

// measuredSince notes the start of the period over which a value was measured.
func (r *reading) measuredSince(since time.Time) {
	if r.since.IsZero() || since.Before(r.since) {
		r.since = since
	}
}

// decode reads the union in a field value.
func decode(v nvml.FieldValue) (float64, bool) {
	raw := binary.NativeEndian.Uint64(v.Value[:])
	// A number of 32 bits is at the start of the union.
	short := binary.NativeEndian.Uint32(v.Value[:])
	if v.FieldId == nvml.FI_DEV_MEMORY_TEMP {
		// Some drivers give the wrong type.
		return float64(short), true
	}
	switch nvml.ValueType(v.ValueType) {
	case nvml.VALUE_TYPE_DOUBLE:
		number := math.Float64frombits(raw)
		return number, !math.IsNaN(number) && !math.IsInf(number, 0)
	case nvml.VALUE_TYPE_UNSIGNED_INT:
		return float64(short), true
	case nvml.VALUE_TYPE_UNSIGNED_LONG, nvml.VALUE_TYPE_UNSIGNED_LONG_LONG:
		return float64(raw), true
	case nvml.VALUE_TYPE_SIGNED_LONG_LONG:
		return float64(int64(raw)), true
	case nvml.VALUE_TYPE_SIGNED_INT:
		return float64(int32(short)), true
	case nvml.VALUE_TYPE_UNSIGNED_SHORT:
		return float64(binary.NativeEndian.Uint16(v.Value[:])), true
	}
	return 0, false
}
