package gpumetrics

import (
	"slices"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

// readPartitions reads the partitions of a GPU in MIG mode.
func (r *reading) readPartitions() (devices []Device) {
	var partitions []*reading
	for i := range r.gpu.MIG.Instances {
		if instance := &r.gpu.MIG.Instances[i]; instance.UUID != "" {
			partitions = append(partitions, &reading{
				reader: r.reader, logger: r.logger, node: r.node, gpu: r.gpu, now: r.now, instance: instance, gpuDev: r.gpuDev, gpuState: r.state,
				state: r.reader.device(r.logger, instance.UUID, r.node.DriverVersion.Raw), made: map[string]any{},
			})
		}
	}

	var running []inventory.RunningProcess
	listed := false
	if r.reachable() && len(partitions) > 0 {
		running, listed = r.running(r.dev)
		r.openPartitions(partitions)
	}

	for _, p := range partitions {
		p.lost = r.lost
		devices = append(devices, p.readPartition(running, listed))
		r.lost = p.lost
	}
	return devices
}

// readPartition reads a partition. The processes of its GPU are already known if listed.
func (r *reading) readPartition(ofGPU []inventory.RunningProcess, listed bool) Device {
	profile := profileOf(r.gpu, r.instance)
	device := Device{
		Kind: Instance, UUID: r.instance.UUID, GPU: identityOf(r.gpu),
		Profile: profile.Name, MemoryBytes: profile.MemoryMiB << 20, GPUInstanceID: new(r.instance.ID),
	}

	r.fill(&device)
	if r.reachable() {
		device.Processes = r.instanceProcesses(ofGPU, listed)
	}
	return device
}

func profileOf(gpu *inventory.GPU, instance *inventory.MIGInstance) inventory.MIGProfile {
	i := slices.IndexFunc(gpu.MIG.Profiles, func(p inventory.MIGProfile) bool { return p.ID == instance.ProfileID })
	if i < 0 {
		return inventory.MIGProfile{}
	}
	return gpu.MIG.Profiles[i]
}

// openPartitions gives each partition its handle, unless it has ended. The listing of a GPU's partitions
// is costly, so handles are kept where it is known for how long they hold.
func (r *reading) openPartitions(partitions []*reading) {
	era, known := nvmlcalls.EraOf(r.dev)
	missing := map[string]*reading{}
	for _, p := range partitions {
		if !r.lost && !p.reuseHandle(era) {
			missing[p.instance.UUID] = p
		}
		r.lost = r.lost || p.lost
	}
	if r.lost || len(missing) == 0 || !r.reader.symbols.Has("nvmlDeviceGetMaxMigDeviceCount", "nvmlDeviceGetMigDeviceHandleByIndex") {
		return
	}

	// The most partitions that a GPU can have are fixed. NVML gives 0 while the MIG mode is off.
	if r.state.maxPartitions == 0 {
		if count, ret := r.dev.GetMaxMigDeviceCount(); r.ok("number of partitions", ret) {
			r.state.maxPartitions = count
		}
	}

	for dev, ret := range nvmlquery.MIGDevices(r.dev, r.state.maxPartitions) {
		var uuid string
		if ret == nvml.SUCCESS {
			uuid, ret = dev.GetUUID()
		}
		if p := missing[uuid]; r.ok("handle of a partition", ret) && p != nil {
			delete(missing, uuid)
			p.dev = dev
			if known {
				p.keepHandle(era)
			}
		}
		if r.lost || len(missing) == 0 {
			return
		}
	}
}

// reuseHandle reports whether the partition's kept handle still holds. Otherwise, the partition may be
// another one with the same UUID, so it starts afresh.
func (r *reading) reuseHandle(era nvmlcalls.Era) bool {
	if r.state.handle == nil {
		return false
	}

	// The UUID would come from NVML's cache, but the memory comes from the kernel.
	if r.state.era == era {
		r.dev = r.state.handle
		if _, ret := r.memoryInfo(); r.ok("memory", ret) || r.lost {
			return true
		}
	}

	r.dev = nil
	clear(r.made)
	r.reader.forget(r.logger, r.instance.UUID)
	r.state = r.reader.device(r.logger, r.instance.UUID, r.node.DriverVersion.Raw)
	return false
}

// keepHandle keeps a new handle for later readings.
func (r *reading) keepHandle(era nvmlcalls.Era) {
	r.state.handle = r.dev
	r.state.era = era

	// After a sample has failed, NVML fails so for the GPU's partitions until it is opened again.
	if _, ret := r.memoryInfo(); ret == nvml.ERROR_UNKNOWN {
		r.blocked = true
		r.reader.wantsReopening = true
	}
}

// A GPU whose partitions cannot be sampled twice within longestPause is left alone, for times that
// double. Otherwise, each attempt would hide their memory again.
const (
	firstPause   = time.Minute
	longestPause = time.Hour
)

// samplingPause says until when the partitions of a GPU are not sampled.
type samplingPause struct {
	until time.Time
	next  time.Duration
}

func (p *samplingPause) begin(now time.Time) {
	if now.Sub(p.until) > longestPause {
		p.next = 0
	}
	p.until = now.Add(p.next)
	p.next = min(max(2*p.next, firstPause), longestPause)
}
