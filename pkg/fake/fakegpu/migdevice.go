package fakegpu

import (
	"slices"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/migrules"
	"apportion.dev/apportion/pkg/fake/notsupported"
	"apportion.dev/apportion/pkg/gpu/products"
)

// migView is one MIG device of a state: a compute instance in its GPU instance.
type migView struct {
	gpuView
	gi      migrules.Instance
	ci      migrules.ComputeInstance
	profile *products.Profile
	compute migrules.ComputeProfile
	uuid    string
	index   int
}

// migDevice is the handle of a MIG device.
type migDevice struct {
	notsupported.Device
	parent device
	uuid   string
	// resets are those that the GPU had when the handle was opened.
	resets int
	// opening is the one that made the handle.
	opening *opening
}

func (l *library) migDevice(v migView) (m migDevice) {
	l.present(func(o *opening) {
		m = migDevice{parent: l.device(v.gpuView.uuid), uuid: v.uuid, resets: v.Resets, opening: o}
	})
	return m
}

// identityCalls are answered from a MIG device's handle itself.
var identityCalls = []string{"GetUUID", "GetGpuInstanceId", "GetComputeInstanceId", "IsMigDeviceHandle", "GetDeviceHandleFromMigDeviceHandle"}

// read is the start of every call on the MIG device. The handle of one that was destroyed keeps its
// identity until the process notices that. After a reset or a change of the MIG mode, the handle stays
// invalid even if the same partition is made again (nvmlDeviceGetMigDeviceHandleByIndex in nvml.h).
func (m migDevice) read(call string) (migView, nvml.Return) {
	lib := m.parent.lib
	if !lib.survives(m.opening, call) {
		return migView{}, nvml.ERROR_UNINITIALIZED
	}
	v, ret := m.parent.read(call)
	identity := slices.Contains(identityCalls, call)
	if ret != nvml.SUCCESS && (!identity || v.gpu == nil || !v.Lost || !lib.hasCached(v)) {
		return migView{}, ret
	}

	var listed []migView
	var blocked bool
	lib.present(func(o *opening) {
		listed = o.indexes[v.uuid]
		blocked = o.blocked[v.uuid]
	})
	index := indexOf(listed, m.uuid)
	d, exists := v.migDevice(m.uuid)
	switch {
	case call == "IsMigDeviceHandle":
		return d, nvml.SUCCESS
	case index < 0 || m.resets != v.Resets:
		return migView{}, nvml.ERROR_INVALID_ARGUMENT
	case identity:
		return listed[index], nvml.SUCCESS
	case !exists:
		return migView{}, nvml.ERROR_NO_PERMISSION
	case blocked:
		return migView{}, nvml.ERROR_UNKNOWN
	}
	return d, nvml.SUCCESS
}

func (v migView) IsMigDeviceHandle() bool { return true }

func (v migView) GetUUID() string { return v.uuid }

func (v migView) profileName() string { return computeName(v.profile, v.compute) }

func (v migView) GetName() string { return v.product.ProductName + " MIG " + v.profileName() }

func (v migView) GetIndex() int { return v.index }

func (v migView) GetGpuInstanceId() int { return v.gi.ID }

func (v migView) GetComputeInstanceId() int { return v.ci.ID }

func (m migDevice) GetDeviceHandleFromMigDeviceHandle() (nvml.Device, nvml.Return) {
	if _, ret := m.read("GetDeviceHandleFromMigDeviceHandle"); ret != nvml.SUCCESS {
		return nil, ret
	}
	return m.parent, nvml.SUCCESS
}

func (v migView) GetAttributes() nvml.DeviceAttributes {
	return nvml.DeviceAttributes{
		MultiprocessorCount:   uint32(v.compute.Multiprocessors),
		SharedCopyEngineCount: uint32(v.profile.Engines.Copy), SharedDecoderCount: uint32(v.profile.Engines.Decoder),
		SharedEncoderCount: uint32(v.profile.Engines.Encoder), SharedJpegCount: uint32(v.profile.Engines.JPEG),
		SharedOfaCount: uint32(v.profile.Engines.OFA), GpuInstanceSliceCount: uint32(v.profile.Slices),
		ComputeInstanceSliceCount: uint32(v.compute.Slices), MemorySizeMB: v.profile.MemoryMiB,
	}
}

// GetMemoryInfo_v2 gives the memory of the GPU instance, in bytes, which its compute
// instances share.
func (v migView) GetMemoryInfo_v2() nvml.Memory_v2 {
	total := v.profile.MemoryMiB * mebibyte
	var used uint64
	for _, p := range v.running() {
		if on, ok := v.migDevice(p.MIGDevice); ok && on.gi.ID == v.gi.ID {
			used += p.MemoryBytes
		}
	}
	used = min(used, total)
	return v.within(v.share(&v.gi.ID), nvml.Memory_v2{Total: total, Used: used, Free: total - used})
}

func (v migView) GetMemoryInfo() nvml.Memory {
	m := v.GetMemoryInfo_v2()
	return nvml.Memory{Total: m.Total, Used: m.Used, Free: m.Free}
}

func (v migView) ownProcesses() []Process {
	return slices.DeleteFunc(v.running(), func(p Process) bool { return p.MIGDevice != v.uuid })
}

func (v migView) GetComputeRunningProcesses() []nvml.ProcessInfo {
	return v.processes(v.ownProcesses(), false)
}

func (v migView) GetGraphicsRunningProcesses() []nvml.ProcessInfo {
	return v.processes(v.ownProcesses(), true)
}

func (v migView) GetMPSComputeRunningProcesses() []nvml.ProcessInfo { return []nvml.ProcessInfo{} }
