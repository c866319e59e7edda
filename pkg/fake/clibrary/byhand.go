package clibrary

import "C"

import (
	"reflect"
	"unsafe"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

// byHand are the handlers of functions that differ from their methods in more than
// types.
var byHand = map[string]handler{
	"nvmlInit":                                      initialise,
	"nvmlInit_v2":                                   initialise,
	"nvmlInitWithFlags":                             func(args arguments) nvml.Return { return initWithFlags(uint32(args.number(0))) },
	"nvmlShutdown":                                  shutdown,
	"nvmlEventSetWait":                              waitForEvent(false),
	"nvmlEventSetWait_v2":                           waitForEvent(true),
	"nvmlEventSetFree":                              free[nvml.EventSet],
	"nvmlGpmSampleFree":                             free[nvml.GpmSample],
	"nvmlGpmMetricsGet":                             gpmMetrics,
	"nvmlGpuInstanceGetInfo":                        with(1, gpuInstanceInfo),
	"nvmlComputeInstanceGetInfo":                    computeInstanceInfo(false),
	"nvmlComputeInstanceGetInfo_v2":                 computeInstanceInfo(true),
	"nvmlDeviceGetFieldValues":                      with(2, fieldValues),
	"nvmlDeviceSetMemoryLimits_v1":                  with(1, setMemoryLimits),
	"nvmlDeviceGetMemoryLimits_v1":                  with(1, getMemoryLimits),
	"nvmlDeviceGetGpuInstanceProfileInfoV":          with(2, gpuInstanceProfile),
	"nvmlGpuInstanceGetComputeInstanceProfileInfoV": with(3, computeInstanceProfile),
	"nvmlDeviceGetGpuFabricInfoV":                   with(1, fabric),
	"nvmlDeviceGetProcessUtilization":               with(2, processUtilization),
	"nvmlDeviceGetTemperatureV":                     with(1, temperature),
	"nvmlDeviceGetCpuAffinity": affinity(func(d nvml.Device, words int, _ arguments) ([]uint, nvml.Return) {
		return d.GetCpuAffinity(8 * words)
	}),
	"nvmlDeviceGetCpuAffinityWithinScope": affinity(func(d nvml.Device, words int, args arguments) ([]uint, nvml.Return) {
		return d.GetCpuAffinityWithinScope(8*words, nvml.AffinityScope(args.number(3)))
	}),
	"nvmlDeviceGetMemoryAffinity": affinity(func(d nvml.Device, words int, args arguments) ([]uint, nvml.Return) {
		return d.GetMemoryAffinity(8*words, nvml.AffinityScope(args.number(3)))
	}),
	"nvmlDeviceGetTopologyNearestGpus":        with(2, nearestGPUs),
	"nvmlDeviceGetPciInfo":                    with(1, oldPCIInfo),
	"nvmlDeviceGetPciInfo_v2":                 with(1, oldPCIInfo),
	"nvmlDeviceGetComputeRunningProcesses":    oldProcesses(nvml.Device.GetComputeRunningProcesses),
	"nvmlDeviceGetGraphicsRunningProcesses":   oldProcesses(nvml.Device.GetGraphicsRunningProcesses),
	"nvmlDeviceGetMPSComputeRunningProcesses": oldProcesses(nvml.Device.GetMPSComputeRunningProcesses),
}

// with is the handler of a function that acts on the handle in its first argument and gets the
// target of the argument with the given number. Neither may be missing.
func with[Handle, Target any](number int, f func(Handle, *Target, arguments) nvml.Return) handler {
	return func(args arguments) nvml.Return {
		handle, ret := behind[Handle](args.pointer(0))
		target := (*Target)(args.pointer(number))
		if ret != nvml.SUCCESS || target == nil {
			return nvml.ERROR_INVALID_ARGUMENT
		}
		return f(handle, target, args)
	}
}

// eventData is nvmlEventData_t; its first version ends before the instances.
type eventData struct {
	device                       unsafe.Pointer
	kind, data                   uint64
	gpuInstance, computeInstance uint32
}

func waitForEvent(instances bool) handler {
	return with(1, func(set nvml.EventSet, out *eventData, args arguments) nvml.Return {
		event, ret := set.Wait(uint32(args.number(2)))
		if ret != nvml.SUCCESS {
			return ret
		}
		out.device, out.kind, out.data = handleOf(event.Device), event.EventType, event.EventData
		if instances {
			out.gpuInstance, out.computeInstance = event.GpuInstanceId, event.ComputeInstanceId
		}
		return ret
	})
}

// free frees what a handle stands for, and the handle.
func free[T interface{ Free() nvml.Return }](args arguments) nvml.Return {
	value, ret := behind[T](args.pointer(0))
	if ret == nvml.SUCCESS {
		ret = value.Free()
	}
	if ret == nvml.SUCCESS {
		drop(args.pointer(0))
	}
	return ret
}

// gpmMetricsGet is the beginning of nvmlGpmMetricsGet_t; as many metrics follow as the
// caller's header has.
type gpmMetricsGet struct {
	version, count   uint32
	sample1, sample2 unsafe.Pointer
	metrics          [1]nvml.GpmMetric
}

func gpmMetrics(args arguments) nvml.Return {
	out := (*gpmMetricsGet)(args.pointer(0))
	var get nvml.GpmMetricsGetType
	switch {
	case out == nil || int(out.count) > len(get.Metrics):
		return nvml.ERROR_INVALID_ARGUMENT
	case out.version != nvml.GPM_METRICS_GET_VERSION:
		return nvml.ERROR_ARGUMENT_VERSION_MISMATCH
	}
	var ret1, ret2 nvml.Return
	get.Sample1, ret1 = behind[nvml.GpmSample](out.sample1)
	get.Sample2, ret2 = behind[nvml.GpmSample](out.sample2)
	if ret1 != nvml.SUCCESS || ret2 != nvml.SUCCESS {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	metrics := unsafe.Slice(&out.metrics[0], out.count)
	get.Version, get.NumMetrics = out.version, out.count
	copy(get.Metrics[:], metrics)
	ret := library.GpmMetricsGet(&get)
	copy(metrics, get.Metrics[:])
	return ret
}

// instanceData is nvmlGpuInstanceInfo_t.
type instanceData struct {
	device      unsafe.Pointer
	id, profile uint32
	placement   nvml.GpuInstancePlacement
}

func gpuInstanceInfo(instance nvml.GpuInstance, out *instanceData, _ arguments) nvml.Return {
	info, ret := instance.GetInfo()
	if ret == nvml.SUCCESS {
		out.device, out.id, out.profile, out.placement = handleOf(info.Device), info.Id, info.ProfileId, info.Placement
	}
	return ret
}

// computeInstanceData is nvmlComputeInstanceInfo_t; its first version ends before the
// placement.
type computeInstanceData struct {
	device, gpuInstance unsafe.Pointer
	id, profile         uint32
	placement           nvml.ComputeInstancePlacement
}

func computeInstanceInfo(placement bool) handler {
	return with(1, func(instance nvml.ComputeInstance, out *computeInstanceData, _ arguments) nvml.Return {
		info, ret := instance.GetInfo()
		if ret != nvml.SUCCESS {
			return ret
		}
		out.device, out.gpuInstance, out.id, out.profile = handleOf(info.Device), handleOf(info.GpuInstance), info.Id, info.ProfileId
		if placement {
			out.placement = info.Placement
		}
		return ret
	})
}

func fieldValues(device nvml.Device, values *nvml.FieldValue, args arguments) nvml.Return {
	count := int32(args.number(1))
	if count <= 0 {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	return device.GetFieldValues(unsafe.Slice(values, count))
}

// readText reads a C string, whose characters are signed on amd64 and unsigned on arm64.
func readText(s *int8) string { return C.GoString((*C.char)(unsafe.Pointer(s))) }

func setMemoryLimits(device nvml.Device, limits *nvml.SetMemoryLimits_v1, _ arguments) nvml.Return {
	if limits.NameSpace == nil {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	return device.SetMemoryLimits_v1(readText(limits.NameSpace), limits.SoftLimit, limits.HardLimit)
}

func getMemoryLimits(device nvml.Device, out *nvml.GetMemoryLimits_v1, _ arguments) nvml.Return {
	if out.NameSpace == nil {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	limits, ret := device.GetMemoryLimits_v1(readText(out.NameSpace))
	if ret == nvml.SUCCESS {
		out.SoftLimit, out.HardLimit, out.CurrentUsed = limits.SoftLimit, limits.HardLimit, limits.CurrentUsed
	}
	return ret
}

// oldPCIInfo writes what structures had before the third version: all but the address of
// 32 characters, which came last.
func oldPCIInfo(device nvml.Device, out *byte, _ arguments) nvml.Return {
	info, ret := device.GetPciInfo()
	if ret == nvml.SUCCESS {
		size := unsafe.Offsetof(info.BusId)
		copy(unsafe.Slice(out, size), unsafe.Slice((*byte)(unsafe.Pointer(&info)), size))
	}
	return ret
}

// oldProcesses lists processes in the structures that know no instances.
func oldProcesses(list func(nvml.Device) ([]nvml.ProcessInfo, nvml.Return)) handler {
	return with(1, func(device nvml.Device, count *uint32, args arguments) nvml.Return {
		processes, ret := list(device)
		if ret != nvml.SUCCESS {
			return ret
		}
		old := make([]nvml.ProcessInfo_v1, len(processes))
		for i, p := range processes {
			old[i] = nvml.ProcessInfo_v1{Pid: p.Pid, UsedGpuMemory: p.UsedGpuMemory}
		}
		return writeList(unsafe.Pointer(count), args.pointer(2), reflect.ValueOf(old), true)
	})
}

// fill writes the structure that the caller asks for by its version, from 2 on, from the
// values' fields of the same name.
func fill(version *uint32, versions []any, values ...any) nvml.Return {
	for i, structure := range versions {
		t := reflect.TypeOf(structure)
		if *version != uint32(t.Size())|uint32(i+2)<<24 {
			continue
		}
		out := reflect.NewAt(t, unsafe.Pointer(version)).Elem()
		for _, value := range values {
			from := reflect.ValueOf(value)
			for i := range from.NumField() {
				if to := out.FieldByName(from.Type().Field(i).Name); to.IsValid() {
					to.Set(from.Field(i))
				}
			}
		}
		return nvml.SUCCESS
	}
	return nvml.ERROR_ARGUMENT_VERSION_MISMATCH
}

// profileName is the field of profiles that came with the second version.
type profileName struct {
	Name [nvml.DEVICE_NAME_V2_BUFFER_SIZE]int8
}

// fillProfile writes a profile with its name. According to the header, a wrong version is an
// invalid argument.
func fillProfile(version *uint32, versions []any, profile any, text string) nvml.Return {
	var name profileName
	for i := range text {
		name.Name[i] = int8(text[i])
	}
	if fill(version, versions, profile, name) != nvml.SUCCESS {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	return nvml.SUCCESS
}

// namedDevice and namedInstance also name the profiles that they describe.
type (
	namedDevice interface {
		nvml.Device
		GpuInstanceProfileName(index int) (string, nvml.Return)
	}
	namedInstance interface {
		nvml.GpuInstance
		ComputeInstanceProfileName(index int) (string, nvml.Return)
	}
)

func gpuInstanceProfile(device namedDevice, version *uint32, args arguments) nvml.Return {
	index := int(int32(args.number(1)))
	info, ret := device.GetGpuInstanceProfileInfo(index)
	if ret != nvml.SUCCESS {
		return ret
	}
	name, ret := device.GpuInstanceProfileName(index)
	if ret != nvml.SUCCESS {
		return ret
	}
	return fillProfile(version, []any{nvml.GpuInstanceProfileInfo_v2{}, nvml.GpuInstanceProfileInfo_v3{}}, info, name)
}

func computeInstanceProfile(instance namedInstance, version *uint32, args arguments) nvml.Return {
	index := int(int32(args.number(1)))
	info, ret := instance.GetComputeInstanceProfileInfo(index, int(int32(args.number(2))))
	if ret != nvml.SUCCESS {
		return ret
	}
	name, ret := instance.ComputeInstanceProfileName(index)
	if ret != nvml.SUCCESS {
		return ret
	}
	return fillProfile(version, []any{nvml.ComputeInstanceProfileInfo_v2{}, nvml.ComputeInstanceProfileInfo_v3{}}, info, name)
}

func fabric(device nvml.Device, version *uint32, _ arguments) nvml.Return {
	info, ret := device.GetGpuFabricInfo_v4()
	if ret != nvml.SUCCESS {
		return ret
	}
	return fill(version, []any{nvml.GpuFabricInfo_v2{}, nvml.GpuFabricInfo_v3{}}, info, struct{ CliqueId uint32 }{info.Cliques[0].Id})
}

func temperature(device nvml.Device, out *nvml.Temperature, _ arguments) nvml.Return {
	if out.Version != nvml.STRUCT_VERSION(*out, 1) {
		return nvml.ERROR_ARGUMENT_VERSION_MISMATCH
	}
	degrees, ret := device.GetTemperature(nvml.TemperatureSensors(out.SensorType))
	if ret == nvml.SUCCESS {
		out.Temperature = int32(degrees)
	}
	return ret
}

// affinity fills an array, whose length in words comes before it, with a set of bits.
func affinity(read func(nvml.Device, int, arguments) ([]uint, nvml.Return)) handler {
	return with(2, func(device nvml.Device, out *uint, args arguments) nvml.Return {
		words := int(uint32(args.number(1)))
		set, ret := read(device, words, args)
		copy(unsafe.Slice(out, words), set)
		return ret
	})
}

// nearestGPUs returns only the count to a caller that has no room for any.
func nearestGPUs(device nvml.Device, count *uint32, args arguments) nvml.Return {
	level := nvml.GpuTopologyLevel(args.number(1))
	if level > nvml.TOPOLOGY_SYSTEM {
		return nvml.ERROR_INVALID_ARGUMENT
	}
	near, ret := device.GetTopologyNearestGpus(level)
	if ret != nvml.SUCCESS {
		return ret
	}
	if *count == 0 {
		*count = uint32(len(near))
		return ret
	}
	return writeList(unsafe.Pointer(count), args.pointer(3), reflect.ValueOf(near[:min(len(near), int(*count))]), true)
}

func processUtilization(d nvml.Device, count *uint32, args arguments) nvml.Return {
	samples, ret := d.GetProcessUtilization(args.number(3))
	if ret != nvml.SUCCESS {
		return ret
	}
	return writeList(unsafe.Pointer(count), args.pointer(1), reflect.ValueOf(samples), true)
}
