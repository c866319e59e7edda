package gpumetrics

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Reader reads the values of a list of fields. Its methods may be called concurrently;
// readings are made one after the other.
//
// The library is initialised only for the length of a reading: while somebody holds it,
// NVML does not look for GPUs that were plugged in (see inventory.NVML). That costs
// little while the inventory holds it. With partitions, somebody must hold it between the readings:
// NVML crashes on their samples after its last shutdown, which only Apportion's own programs notice.
type Reader struct {
	lib    nvml.Interface
	fields []field
	// firstName is, for each field, the index at which it is first listed under either of its names.
	firstName []int
	// fieldIDs are the NVML field values that are needed, and firstID is where each field's
	// values begin.
	fieldIDs []fieldID
	firstID  []int
	// metricIDs are the GPM metrics that are needed, metricIndex where each is.
	metricIDs   []nvml.GpmMetricId
	metricIndex map[nvml.GpmMetricId]int

	// mu is held while the hardware is read.
	mu sync.Mutex
	// began is when the present reading began.
	began time.Time
	// symbols remembers for one reading which functions the library has, usable which fields
	// these allow, gpmUsable whether they allow GPM.
	symbols   inventory.Symbols
	usable    []bool
	gpmUsable bool
	// devices are the states by UUID.
	devices map[string]*deviceState
	// metricsGet is large, and used again and again.
	metricsGet nvml.GpmMetricsGetType
	// initialized is what NVML's initialization gave at the last reading.
	initialized nvml.Return
	// wantsReopening is [Sample.WantsReopening] of the reading that is under way.
	wantsReopening bool
	// last are the devices of the last reading.
	last   []Device
	closed bool
}

// NewReader returns a Reader of fields, by their names and in that order. It calls
// nothing of the library yet. The error names fields that are not known.
func NewReader(lib nvml.Interface, fields []string) (*Reader, error) {
	r := &Reader{lib: lib, devices: map[string]*deviceState{}, metricIndex: map[nvml.GpmMetricId]int{}}
	var unknown []string
	for _, name := range fields {
		f, ok := lookup(name)
		if !ok {
			unknown = append(unknown, name)
			continue
		}
		r.firstID = append(r.firstID, len(r.fieldIDs))
		if f.field != nil {
			r.fieldIDs = append(r.fieldIDs, f.field.ids...)
		}
		if f.metric != nil {
			r.needMetric(f.metric.id)
		}
		r.fields = append(r.fields, f)
		r.firstName = append(r.firstName, slices.IndexFunc(r.fields, func(other field) bool {
			return cmp.Or(other.OldName, other.Name) == cmp.Or(f.OldName, f.Name)
		}))
	}
	if len(unknown) > 0 {
		return nil, fmt.Errorf("unknown fields: %s", strings.Join(unknown, ", "))
	}
	// It says how busy a partition is.
	r.needMetric(nvml.GPM_METRIC_GRAPHICS_UTIL)
	for _, id := range decoderMetrics {
		r.needMetric(id)
	}
	r.usable = make([]bool, len(r.fields))
	return r, nil
}

func (r *Reader) needMetric(id nvml.GpmMetricId) {
	if _, known := r.metricIndex[id]; !known {
		r.metricIndex[id] = len(r.metricIDs)
		r.metricIDs = append(r.metricIDs, id)
	}
}

// Fields are those given to NewReader, in the order of [Device.Values].
func (r *Reader) Fields() []Field {
	fields := make([]Field, 0, len(r.fields))
	for _, f := range r.fields {
		fields = append(fields, f.Field)
	}
	return fields
}

// Read reads all devices of the node. A field that cannot be read is absent from this
// Sample only. Values that are measured between two readings are absent from a device's
// first. The times of a Reader's readings must not go back.
func (r *Reader) Read(ctx context.Context, node inventory.Node, now time.Time) Sample {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.began = time.Now()
	sample := Sample{Time: now}
	logger := klog.FromContext(ctx)
	if r.closed {
		return sample
	}
	if sample.Problem = node.Problem; sample.Problem == "" {
		sample.Problem = r.start(logger)
	}
	if sample.Problem != "" {
		sample.Devices = r.silent()
		return sample
	}
	defer r.stop(logger)
	for i := range node.GPUs {
		if ctx.Err() != nil {
			return sample
		}
		if gpu := &node.GPUs[i]; gpu.UUID != "" {
			sample.Devices = r.readGPU(logger, sample.Devices, &node, gpu, now)
		} else {
			sample.Devices = append(sample.Devices, Device{Kind: GPU, GPU: identityOf(gpu), Lost: true, Values: make([]Value, len(r.fields))})
		}
	}
	for uuid, s := range r.devices {
		if !s.used {
			r.forget(logger, uuid)
		}
	}
	r.last = sample.Devices
	sample.WantsReopening = r.wantsReopening
	return sample
}

// silent are the devices of the last reading with what is known about them without NVML.
func (r *Reader) silent() []Device {
	devices := make([]Device, 0, len(r.last))
	for _, d := range r.last {
		lost := Device{Kind: d.Kind, UUID: d.UUID, GPU: d.GPU, Profile: d.Profile, GPUInstanceID: d.GPUInstanceID, Lost: true, XIDs: d.XIDs, ClockEvents: d.ClockEvents}
		lost.Values = make([]Value, len(r.fields))
		for i := range r.fields {
			// It is no longer known what is recent.
			if f := &r.fields[i]; f.known && f.By == "" || f.Type == Label {
				lost.Values[i] = d.Values[i]
			}
		}
		devices = append(devices, lost)
	}
	return devices
}

// start initialises NVML and looks up what it can do. It returns why it cannot be used,
// if it cannot.
func (r *Reader) start(logger klog.Logger) (problem string) {
	ret := r.lib.Init()
	if ret == nvml.ERROR_ALREADY_INITIALIZED {
		ret = nvml.SUCCESS
	}
	if ret != r.initialized {
		logger.V(2).Info("NVML was initialized to read metrics", "result", ret.Error(), "before", r.initialized.Error())
		r.initialized = ret
	}
	// Only [inventory.Library] returns this code, during a release. The chart's alerts match the word.
	if ret == nvml.ERROR_IN_USE {
		return "released"
	}
	if ret != nvml.SUCCESS {
		return "NVML cannot be initialized: " + ret.Error()
	}
	r.symbols = inventory.NewSymbols(r.lib)
	for i := range r.fields {
		r.usable[i] = r.symbols.Has(r.fields[i].symbols...)
	}
	r.gpmUsable = r.symbols.Has(gpmSymbols...)
	r.wantsReopening = false
	for _, s := range r.devices {
		s.used = false
	}
	return ""
}

func (r *Reader) stop(logger klog.Logger) {
	if ret := r.lib.Shutdown(); ret != nvml.SUCCESS && ret != nvml.ERROR_UNINITIALIZED {
		logger.V(2).Info("NVML did not shut down", "reason", ret.Error())
	}
}

// device is the state of a device, which starts afresh with another driver.
func (r *Reader) device(logger klog.Logger, uuid, driver string) *deviceState {
	if s := r.devices[uuid]; s != nil && s.driver != driver {
		r.forget(logger, uuid)
	}
	s := r.devices[uuid]
	if s == nil {
		s = &deviceState{driver: driver, fixed: make([]Value, len(r.fields)), rates: make([]rate, len(r.fields))}
		r.devices[uuid] = s
	}
	s.used = true
	return s
}

func (r *Reader) forget(logger klog.Logger, uuid string) {
	if err := r.devices[uuid].sampler.free(r.lib); err != nil {
		logger.Error(err, "Memory of NVML was not freed", "device", uuid)
	}
	delete(r.devices, uuid)
}

// Close frees the Reader's memory in the library. Afterwards Samples are empty.
func (r *Reader) Close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	var errs []error
	for _, s := range r.devices {
		errs = append(errs, s.sampler.free(r.lib))
	}
	clear(r.devices)
	return errors.Join(errs...)
}
