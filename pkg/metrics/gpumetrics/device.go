package gpumetrics

import (
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// readGPU adds a GPU and its partitions to the devices of a sample.
func (r *Reader) readGPU(logger klog.Logger, devices []Device, node *inventory.Node, gpu *inventory.GPU, now time.Time) []Device {
	reading := &reading{
		reader: r, logger: logger, node: node, gpu: gpu, now: now,
		state: r.device(logger, gpu.UUID, node.DriverVersion.Raw), made: map[string]any{},
	}
	mig := gpu.MIG.Enabled != nil && *gpu.MIG.Enabled
	device := Device{Kind: GPU, UUID: gpu.UUID, GPU: identityOf(gpu), MemoryBytes: ptr.Deref(gpu.MemoryBytes, 0)}
	reading.dev = reading.openGPU()
	reading.gpuDev = reading.dev
	reading.fill(&device)
	if reading.reachable() && !mig {
		device.Processes = reading.processes()
	}
	devices = append(devices, device)
	if !mig {
		return devices
	}
	var running []inventory.RunningProcess
	var handles map[string]nvml.Device
	listed := false
	if reading.reachable() && len(gpu.MIG.Instances) > 0 {
		running, listed = reading.running(reading.dev)
		handles = reading.openPartitions()
	}
	for i := range gpu.MIG.Instances {
		if instance := &gpu.MIG.Instances[i]; instance.UUID != "" {
			devices = append(devices, reading.readInstance(instance, handles[instance.UUID], running, listed))
		}
	}
	return devices
}

func identityOf(gpu *inventory.GPU) GPUIdentity {
	return GPUIdentity{Index: gpu.Index, Minor: gpu.Minor, UUID: gpu.UUID, PCIBusID: gpu.PCIBusID, ModelName: gpu.ProductName}
}

// readInstance reads a partition of a GPU, whose handle is nil if it was not found. The GPU's
// processes are already known if listed.
func (r *reading) readInstance(instance *inventory.MIGInstance, handle nvml.Device, ofGPU []inventory.RunningProcess, listed bool) Device {
	id := instance.ID
	profile := profileOf(r.gpu, instance)
	device := Device{Kind: Instance, UUID: instance.UUID, GPU: identityOf(r.gpu), Profile: profile.Name, MemoryBytes: profile.MemoryMiB << 20, GPUInstanceID: &id}
	of := &reading{
		reader: r.reader, logger: r.logger, node: r.node, gpu: r.gpu, now: r.now, lost: r.lost, instance: instance, gpuDev: r.gpuDev,
		state: r.reader.device(r.logger, instance.UUID, r.node.DriverVersion.Raw), made: map[string]any{},
	}
	if r.reachable() {
		of.dev = handle
	}
	of.fill(&device)
	if of.reachable() {
		device.Processes = of.instanceProcesses(ofGPU, listed)
	}
	r.lost = of.lost
	return device
}

func profileOf(gpu *inventory.GPU, instance *inventory.MIGInstance) inventory.MIGProfile {
	i := slices.IndexFunc(gpu.MIG.Profiles, func(p inventory.MIGProfile) bool { return p.ID == instance.ProfileID })
	if i < 0 {
		return inventory.MIGProfile{}
	}
	return gpu.MIG.Profiles[i]
}

// openGPU returns the GPU's handle, or nil if NVML does not know the GPU. It goes by index, because
// a lookup by UUID may search all GPUs and partitions. No handle is kept between readings, because
// NVML may be shut down in between.
func (r *reading) openGPU() nvml.Device {
	dev, ret := r.reader.lib.DeviceGetHandleByIndex(r.gpu.Index)
	if ret == nvml.SUCCESS {
		// The index may now be another GPU's, and NVML may have the handle of one that answers nothing.
		var uuid string
		if uuid, ret = dev.GetUUID(); ret == nvml.SUCCESS && uuid != r.gpu.UUID {
			ret = nvml.ERROR_NOT_FOUND
		}
	}

	// The searches end with the inventory's next reading, which finds the new index or the fault.
	if ret != nvml.SUCCESS && ret != inventory.NoAnswer && r.gpu.Problem == "" {
		dev, ret = inventory.Handle(r.reader.lib, r.gpu.UUID)
	}
	if !r.ok("handle", ret) {
		return nil
	}
	return dev
}

// openPartitions returns the handles of the GPU's partitions by UUID. A partition that has ended is
// absent. The UUIDs are read every time, because NVML reuses indexes and handles for other partitions.
func (r *reading) openPartitions() map[string]nvml.Device {
	if !r.reader.symbols.Has("nvmlDeviceGetMaxMigDeviceCount", "nvmlDeviceGetMigDeviceHandleByIndex") {
		return nil
	}

	missing := map[string]bool{}
	for _, instance := range r.gpu.MIG.Instances {
		if instance.UUID != "" {
			missing[instance.UUID] = true
		}
	}

	// The most partitions that a GPU can have are fixed. NVML gives 0 while the MIG mode is off.
	if r.state.maxPartitions == 0 {
		if count, ret := r.dev.GetMaxMigDeviceCount(); r.ok("number of partitions", ret) {
			r.state.maxPartitions = count
		}
	}

	handles := map[string]nvml.Device{}
	for i := 0; i < r.state.maxPartitions && len(missing) > 0 && !r.lost; i++ {
		dev, ret := r.dev.GetMigDeviceHandleByIndex(i)
		if !r.ok("handle of a partition", ret) {
			continue
		}
		if uuid, ret := dev.GetUUID(); r.ok("UUID of a partition", ret) {
			handles[uuid] = dev
			delete(missing, uuid)
		}
	}
	return handles
}

// reachable says whether calls on the device make sense.
func (r *reading) reachable() bool { return r.dev != nil && !r.lost }

// fill reads the values of the device.
func (r *reading) fill(device *Device) {
	if r.instance == nil {
		r.state.xids.hear(r.gpu, r.node.DriverVersion.Raw, r.now)
		device.XIDs = r.state.xids.tally.counts
	}
	device.Values = r.values()
	device.MeasuredSince, device.ClockEvents = r.since, r.state.clocks.tally.counts
	if device.Lost = !r.reachable(); device.Lost {
		return
	}
	if r.instance == nil && r.reader.symbols.Has(symbolEnergy) {
		if millijoules, ret := r.energy(); r.ok("energy", ret) {
			device.EnergyMillijoules = &millijoules
		}
	}
	device.SMUtil, device.VideoUtil = r.busy(), r.video()
}

// decoderMetrics are those of a partition's video and JPEG decoders, eight of each. Older drivers do not know
// the metrics of encoders.
var decoderMetrics = func() (ids []nvml.GpmMetricId) {
	for i := range nvml.GpmMetricId(8) {
		ids = append(ids, nvml.GPM_METRIC_NVDEC_0_UTIL+i, nvml.GPM_METRIC_NVJPG_0_UTIL+i)
	}
	return ids
}()

// video is the fraction of time in which the busiest video engine was at work.
func (r *reading) video() (busy float64) {
	if r.instance != nil {
		if values := r.metrics(); values != nil {
			for _, id := range decoderMetrics {
				busy = max(busy, values[r.reader.metricIndex[id]].Number/percent)
			}
		}
		return busy
	}
	for _, e := range videoEngines {
		if !r.reader.symbols.Has(e.symbol) {
			continue
		}
		if used, ret := e.utilization(r); r.ok("utilization of the video engines", ret) {
			busy = max(busy, float64(used)/percent)
		}
	}
	return busy
}

// videoEngine is the encoder or the decoder of a GPU.
type videoEngine struct {
	symbol string
	read   func(nvml.Device) (uint32, uint32, nvml.Return)
}

var videoEngines = [2]videoEngine{
	{"nvmlDeviceGetEncoderUtilization", nvml.Device.GetEncoderUtilization}, {"nvmlDeviceGetDecoderUtilization", nvml.Device.GetDecoderUtilization},
}

func (e videoEngine) of(d nvml.Device) (uint32, nvml.Return) {
	busy, _, ret := e.read(d)
	return busy, ret
}

func (e videoEngine) utilization(r *reading) (uint32, nvml.Return) {
	return once(r, e.symbol, func() (uint32, nvml.Return) { return e.of(r.dev) })
}

// busy is the fraction of time the device was busy, 0 to 1.
func (r *reading) busy() *float64 {
	if r.instance == nil && r.reader.symbols.Has(symbolUtilization) {
		if u, ret := r.utilization(); r.ok("utilization", ret) {
			busy := min(float64(u.Gpu)/percent, 1)
			return &busy
		}
	}
	values := r.metrics()
	if values == nil {
		return nil
	}
	active := values[r.reader.metricIndex[nvml.GPM_METRIC_GRAPHICS_UTIL]]
	if !active.Present {
		return nil
	}
	busy := active.Number / percent
	return &busy
}
