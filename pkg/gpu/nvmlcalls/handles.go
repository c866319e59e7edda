//go:build linux && cgo

package nvmlcalls

import (
	"strconv"
	"strings"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlquery"
)

// The wrappers embed NVML's handle first, which is where go-nvml looks for it. Their other methods
// are generated.
type (
	library struct {
		nvml.Interface
		scope
	}
	device struct {
		nvml.Device
		scope
	}
	gpuInstance struct {
		nvml.GpuInstance
		scope
	}
	computeInstance struct {
		nvml.ComputeInstance
		scope
	}
)

// unknownGPU is the [Call.GPU] of a read that any one GPU can hold up. Its hang blames no GPU.
const unknownGPU = "unknown"

// readValue is [scope.read] for a call with one result.
func readValue[T any](s scope, name string, call func() (T, nvml.Return)) (T, nvml.Return) {
	var value, none T
	ret := s.read(name, func() (ret nvml.Return) {
		value, ret = call()
		return ret
	})
	if ret == inventory.NoAnswer {
		return none, ret
	}
	return value, ret
}

func (l library) about(gpu string) scope { return scope{tracker: l.tracker, gpu: gpu} }

func (l library) DeviceGetHandleByIndex(index int) (nvml.Device, nvml.Return) {
	opening := l.about(strconv.Itoa(index))
	_, attached := l.tracker.attached.Load(index)
	opening.attaching = !attached

	handle, ret := readValue(opening, "DeviceGetHandleByIndex", func() (nvml.Device, nvml.Return) { return l.Interface.DeviceGetHandleByIndex(index) })
	if ret == nvml.SUCCESS && !attached {
		l.tracker.attached.Store(index, true)
	}
	return l.about(opening.gpu).wrapDevice(handle), ret
}

func (l library) DeviceGetHandleByPciBusId(address string) (nvml.Device, nvml.Return) { //nolint:revive // The name is go-nvml's.
	opening := l.about(address)
	opening.attaching = true

	handle, ret := readValue(opening, "DeviceGetHandleByPciBusId", func() (nvml.Device, nvml.Return) { return l.Interface.DeviceGetHandleByPciBusId(address) })
	return l.about(address).wrapDevice(handle), ret
}

// DeviceQueryDrainState copies the address, so that the read can be abandoned.
func (l library) DeviceQueryDrainState(address *nvml.PciInfo) (nvml.EnableState, nvml.Return) {
	own := *address
	return readValue(l.about(unknownGPU), "DeviceQueryDrainState", func() (nvml.EnableState, nvml.Return) { return l.Interface.DeviceQueryDrainState(&own) })
}

// DeviceGetHandleByUUID tries the GPU's last index first, because NVML's search visits all GPUs. The
// index may be stale, so the UUID is checked.
func (l library) DeviceGetHandleByUUID(uuid string) (nvml.Device, nvml.Return) {
	l.tracker.mu.Lock()
	index, known := l.tracker.indexes[uuid]
	l.tracker.mu.Unlock()
	if known {
		var found string
		handle, ret := l.DeviceGetHandleByIndex(index)
		if ret == nvml.SUCCESS {
			found, ret = handle.GetUUID()
		}
		if found == uuid || ret == inventory.NoAnswer {
			return handle, ret
		}
	}

	// The search would stop at a GPU that hangs, with a lock that the handles of all GPUs need.
	if l.tracker.has(isAbandoned) {
		return nil, nvml.ERROR_TIMEOUT
	}

	handle, ret := readValue(l.about(unknownGPU), "DeviceGetHandleByUUID", func() (nvml.Device, nvml.Return) { return l.Interface.DeviceGetHandleByUUID(uuid) })
	if ret == inventory.NoAnswer {
		// The device itself may answer, and [inventory.Handle] goes on to look for it.
		return nil, nvml.ERROR_TIMEOUT
	}
	return l.about(uuid).wrapDevice(handle), ret
}

// SystemGetProcessName waits for a process that is stuck on any GPU.
func (l library) SystemGetProcessName(pid int) (string, nvml.Return) {
	return readValue(l.about(unknownGPU), "SystemGetProcessName", func() (string, nvml.Return) { return l.Interface.SystemGetProcessName(pid) })
}

func (h device) GetUUID() (string, nvml.Return) {
	uuid, ret := readValue(h.scope, "GetUUID", h.Device.GetUUID)
	if index, err := strconv.Atoi(h.gpu); err == nil && ret == nvml.SUCCESS && strings.HasPrefix(uuid, "GPU-") {
		h.tracker.mu.Lock()
		defer h.tracker.mu.Unlock()
		h.tracker.indexes[uuid] = index
	}
	return uuid, ret
}

// TemperatureV tracks the call of [nvmlquery.TemperatureV].
func (h device) TemperatureV() (uint32, nvml.Return) {
	return readValue(h.scope, "GetTemperatureV", func() (uint32, nvml.Return) { return nvmlquery.TemperatureV(h.Device) })
}

func (s scope) wrapDevice(handle nvml.Device) nvml.Device {
	if handle == nil {
		return nil
	}
	return device{handle, s}
}

func (s scope) wrapGpuInstance(handle nvml.GpuInstance) nvml.GpuInstance {
	if handle == nil {
		return nil
	}
	return gpuInstance{handle, s}
}

func (s scope) wrapComputeInstance(handle nvml.ComputeInstance) nvml.ComputeInstance {
	if handle == nil {
		return nil
	}
	return computeInstance{handle, s}
}
