package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// arguments are those with which getters are called, by method; a method of more than
// one entry is called with each. Others are called if they have no arguments.
var arguments = map[string][][]any{
	"GetTemperature":                       {{nvml.TEMPERATURE_GPU}, {nvml.TemperatureSensors(7)}},
	"GetTemperatureThreshold":              {{nvml.TEMPERATURE_THRESHOLD_SHUTDOWN}, {nvml.TEMPERATURE_THRESHOLD_MEM_MAX}},
	"GetClockInfo":                         {{nvml.CLOCK_SM}, {nvml.CLOCK_MEM}, {nvml.ClockType(9)}},
	"GetMaxClockInfo":                      {{nvml.CLOCK_GRAPHICS}, {nvml.CLOCK_VIDEO}},
	"GetPcieThroughput":                    {{nvml.PCIE_UTIL_TX_BYTES}},
	"GetTotalEccErrors":                    {{nvml.MEMORY_ERROR_TYPE_UNCORRECTED, nvml.VOLATILE_ECC}},
	"GetRetiredPages":                      {{nvml.PAGE_RETIREMENT_CAUSE_DOUBLE_BIT_ECC_ERROR}},
	"GetNvLinkState":                       {{0}, {17}, {18}},
	"GetNvLinkVersion":                     {{3}},
	"GetNvLinkRemoteDeviceType":            {{0}},
	"GetNvLinkRemotePciInfo":               {{1}},
	"GetNvLinkCapability":                  {{0, nvml.NVLINK_CAP_P2P_SUPPORTED}, {0, nvml.NVLINK_CAP_VALID}},
	"GetGpuInstanceProfileInfo":            {{0}, {nvml.GPU_INSTANCE_PROFILE_7_SLICE}, {99}},
	"GetGpuInstancePossiblePlacements":     {{&nvml.GpuInstanceProfileInfo{Id: 19}}},
	"GetGpuInstanceRemainingCapacity":      {{&nvml.GpuInstanceProfileInfo{Id: 19}}, {&nvml.GpuInstanceProfileInfo{Id: 99}}},
	"GetMigDeviceHandleByIndex":            {{0}, {1}, {7}},
	"GetCpuAffinity":                       {{1}, {256}},
	"GetCpuAffinityWithinScope":            {{256, nvml.AffinityScope(1)}, {256, nvml.AffinityScope(2)}},
	"GetMemoryAffinity":                    {{8, nvml.AffinityScope(0)}},
	"GetTopologyNearestGpus":               {{nvml.TOPOLOGY_SINGLE}, {nvml.TOPOLOGY_SYSTEM}},
	"GetMemoryLimits_v1":                   {{"/sys/fs/cgroup"}, {"/nowhere"}},
	"GetComputeInstanceProfileInfo":        {{0, 0}, {4, 0}, {0, 5}},
	"GetComputeInstanceRemainingCapacity":  {{&nvml.ComputeInstanceProfileInfo{Id: 0}}},
	"GetComputeInstancePossiblePlacements": {{&nvml.ComputeInstanceProfileInfo{Id: 0}}},
}

// incomparable are calls whose answers grow with time, or are handles: only their codes
// are compared.
var incomparable = []string{"GetTotalEnergyConsumption", "EventSetCreate", "GpmSampleAlloc"}

// compareGetters is another process's part of the test: what differs between the library
// and the Go value, and how many calls both answer.
func compareGetters(machineDir, driverRoot string) (differences []string, answered int, err error) {
	m, err := fakegpu.Open(machineDir)
	if err != nil {
		return nil, 0, err
	}
	library := inventory.OpenLibrary("", driverRoot)
	if ret := firstCode(m.NVML().Init(), library.Init()); ret != nvml.SUCCESS {
		return nil, 0, ret
	}
	compare := func(name string, want, got any, of reflect.Type) {
		for method := range of.Methods() {
			calls, listed := arguments[method.Name]
			if !listed && (method.Type.NumIn() > 0 || method.Name == "Shutdown" || strings.HasPrefix(method.Name, "Init") || !codeLast(method.Type)) {
				continue
			}
			if !listed {
				calls = [][]any{nil}
			}
			for _, args := range calls {
				w, g := call(want, method, args), call(got, method, args)
				if w[len(w)-1] == nvml.SUCCESS {
					answered++
				}
				if w[len(w)-1] != nvml.SUCCESS || slices.Contains(incomparable, method.Name) {
					// Results that come with a failure mean nothing.
					w, g = w[len(w)-1:], g[len(g)-1:]
				}
				if diff := cmp.Diff(w, g); diff != "" {
					differences = append(differences, fmt.Sprintf("%s %s%v: the library (+) differs from the Go value (-):\n%s", name, method.Name, args, diff))
				}
			}
		}
	}
	compare("library", m.NVML(), nvml.Interface(library), reflect.TypeFor[nvml.Interface]())
	for i := range 4 {
		want, ret1 := m.NVML().DeviceGetHandleByIndex(i)
		got, ret2 := library.DeviceGetHandleByIndex(i)
		if ret := firstCode(ret1, ret2); ret != nvml.SUCCESS {
			return nil, 0, ret
		}
		compare(fmt.Sprint("GPU ", i), want, got, reflect.TypeFor[nvml.Device]())
		if i != 1 {
			continue
		}
		migWant, ret1 := want.GetMigDeviceHandleByIndex(0)
		migGot, ret2 := got.GetMigDeviceHandleByIndex(0)
		// The instance at start 2 of an H100 has the id 9.
		giWant, ret3 := want.GetGpuInstanceById(9)
		giGot, ret4 := got.GetGpuInstanceById(9)
		if ret := firstCode(ret1, ret2, ret3, ret4); ret != nvml.SUCCESS {
			return nil, 0, ret
		}
		compare("MIG device", migWant, migGot, reflect.TypeFor[nvml.Device]())
		giType := reflect.TypeFor[interface {
			GetComputeInstanceProfileInfo(int, int) (nvml.ComputeInstanceProfileInfo, nvml.Return)
			GetComputeInstanceRemainingCapacity(*nvml.ComputeInstanceProfileInfo) (int, nvml.Return)
			GetComputeInstancePossiblePlacements(*nvml.ComputeInstanceProfileInfo) ([]nvml.ComputeInstancePlacement, nvml.Return)
			GetInfo() (nvml.GpuInstanceInfo, nvml.Return)
		}]()
		compare("GPU instance", giWant, giGot, giType)
	}
	return differences, answered, nil
}

func codeLast(t reflect.Type) bool {
	return t.NumOut() > 0 && t.Out(t.NumOut()-1) == returnType
}

func firstCode(codes ...nvml.Return) nvml.Return {
	for _, code := range codes {
		if code != nvml.SUCCESS {
			return code
		}
	}
	return nvml.SUCCESS
}

// call calls a method. Handles among the results become UUIDs, and versions of
// structures, which only C has, 0.
func call(on any, method reflect.Method, args []any) []any {
	in := make([]reflect.Value, len(args))
	for i, arg := range args {
		in[i] = reflect.ValueOf(arg)
	}
	var results []any
	for _, result := range reflect.ValueOf(on).MethodByName(method.Name).Call(in) {
		results = append(results, plain(result))
	}
	return results
}

func plain(value reflect.Value) any {
	switch v := value.Interface().(type) {
	case nvml.Device:
		uuid, _ := v.GetUUID()
		return uuid
	case []nvml.Device:
		uuids := []any{}
		for _, d := range v {
			uuids = append(uuids, plain(reflect.ValueOf(d)))
		}
		return uuids
	case nvml.GpuInstanceInfo:
		return []any{plain(reflect.ValueOf(v.Device)), v.Id, v.ProfileId, v.Placement}
	}
	switch {
	case value.Kind() == reflect.Slice && value.Len() == 0:
		return nil
	case value.Kind() == reflect.Struct && value.FieldByName("Version").IsValid():
		copied := reflect.New(value.Type()).Elem()
		copied.Set(value)
		copied.FieldByName("Version").SetZero()
		return copied.Interface()
	}
	return value.Interface()
}

func TestEveryGetterAnswersTheSameThroughTheLibrary(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb", "h100-sxm5-80gb", "t4", "h100-sxm5-80gb")
	_, err := m.CreateMIG("1", "1g.10gb", 2)
	must(t, err)
	must(t, m.SetLoad("0", fakegpu.Load{GPUPercent: 40, MemoryPercent: 20, Processes: []fakegpu.Process{
		{PID: 4001, MemoryBytes: 1 << 30}, {PID: 4002, MemoryBytes: 1 << 20, Graphics: true},
	}}))
	var got struct {
		Differences []string
		Answered    int
	}
	readThroughLibrary(t, m, "getters", &got)
	for _, difference := range got.Differences {
		t.Error(difference)
	}
	if got.Answered < 200 {
		t.Errorf("only %d calls were answered, want those of four GPUs and a partition", got.Answered)
	}
}
