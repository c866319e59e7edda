package fakegpu

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"
)

func wantSuccess(t *testing.T, ret nvml.Return) {
	t.Helper()
	if ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
}

func TestStallsDelayTheChosenCalls(t *testing.T) {
	for _, tc := range []struct {
		gpu, call string
		want      []string
	}{
		{"", "", []string{"init", "count", "lookup", "memory 0", "memory 1", "name 1", "partition of 1", "shutdown"}},
		{"1", "", []string{"memory 1", "name 1", "partition of 1"}},
		{"1", "nvmlDeviceGetMemoryInfo", []string{"memory 1"}},
		{"", "nvmlDeviceGetMemoryInfo_v2", []string{"memory 0", "memory 1"}},
		{"", "nvmlInit_v2", []string{"init"}},
		{"", "nvmlDeviceGetHandleByUUID", []string{"lookup"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "h100-sxm5-80gb:2")
			uuid, err := m.CreateMIG("1", "1g.10gb", 0)
			must(t, err)
			lib := m.NVML()
			first := m.library.device(uuids(t, m)[0])
			second := m.library.device(uuids(t, m)[1])
			must(t, m.Stall(tc.gpu, tc.call, 205*time.Millisecond))

			var partition nvml.Device
			var delayed []string
			for _, call := range []struct {
				name string
				do   func() nvml.Return
			}{
				{"init", lib.Init},
				{"count", func() (ret nvml.Return) { _, ret = lib.DeviceGetCount(); return ret }},
				{"lookup", func() (ret nvml.Return) { partition, ret = lib.DeviceGetHandleByUUID(uuid); return ret }},
				{"memory 0", func() (ret nvml.Return) { _, ret = first.GetMemoryInfo(); return ret }},
				{"memory 1", func() (ret nvml.Return) { _, ret = second.GetMemoryInfo_v2(); return ret }},
				{"name 1", func() (ret nvml.Return) { _, ret = second.GetName(); return ret }},
				{"partition of 1", func() (ret nvml.Return) { _, ret = partition.GetUUID(); return ret }},
				{"shutdown", lib.Shutdown},
			} {
				began := time.Now()
				wantSuccess(t, call.do())
				switch took := time.Since(began); took {
				case 0:
				case 205 * time.Millisecond:
					delayed = append(delayed, call.name)
				default:
					t.Errorf("%s took %s", call.name, took)
				}
			}
			if diff := cmp.Diff(tc.want, delayed); diff != "" {
				t.Errorf("a stall of %q on GPU %q delays (-want +got):\n%s", tc.call, tc.gpu, diff)
			}
		})
	}
}

func TestAHungCallBlocksNoOtherGPUAndReturnsWhenHealed(t *testing.T) {
	for _, healed := range []string{"0", ""} {
		synctest.Test(t, func(t *testing.T) {
			m := newMachine(t, "h100-sxm5-80gb:2")
			wantSuccess(t, m.NVML().Init())
			must(t, m.Stall("0", "", Forever))
			returned := make(chan nvml.Return, 1)
			hung := m.library.device(uuids(t, m)[0])
			go func() {
				_, ret := hung.SetMigMode(nvml.DEVICE_MIG_ENABLE)
				returned <- ret
			}()

			time.Sleep(time.Minute)
			_, ret := m.library.device(uuids(t, m)[1]).SetMigMode(nvml.DEVICE_MIG_ENABLE)
			wantSuccess(t, ret)
			must(t, m.EndStalls("1"))
			time.Sleep(time.Minute)
			if len(returned) > 0 {
				t.Fatal("the call returned before it was healed")
			}

			must(t, m.EndStalls(healed))
			began := time.Now()
			wantSuccess(t, <-returned)
			if took := time.Since(began); took > 50*time.Millisecond {
				t.Errorf("the call returned %s after it was healed", took)
			}
		})
	}
}

func TestEachCallIsCountedOnceByItsNameInC(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb:1")
	must(t, m.SetMIGMode("0", true))
	lib := m.NVML()
	wantSuccess(t, lib.Init())
	must(t, m.CountCalls())

	gpu, ret := lib.DeviceGetHandleByIndex(0)
	wantSuccess(t, ret)
	for range 2 {
		profile, ret := gpu.GetGpuInstanceProfileInfo(nvml.GPU_INSTANCE_PROFILE_1_SLICE)
		wantSuccess(t, ret)
		instance, ret := gpu.CreateGpuInstance(&profile)
		wantSuccess(t, ret)
		wantSuccess(t, instance.Destroy())
	}
	sample, ret := lib.GpmSampleAlloc()
	wantSuccess(t, ret)
	wantSuccess(t, gpu.GpmSampleGet(sample))
	set, ret := lib.EventSetCreate()
	wantSuccess(t, ret)
	if _, ret := set.Wait(1); ret != nvml.ERROR_TIMEOUT {
		t.Fatal(ret)
	}
	wantSuccess(t, set.Free())

	got, err := m.Calls(os.Getpid())
	must(t, err)
	want := map[string]int{
		"nvmlDeviceGetHandleByIndex": 1, "nvmlDeviceGetGpuInstanceProfileInfo": 2, "nvmlDeviceCreateGpuInstance": 2,
		"nvmlGpuInstanceDestroy": 2, "nvmlGpmSampleGet": 1, "nvmlEventSetCreate": 1, "nvmlEventSetWait": 1, "nvmlEventSetFree": 1,
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("calls (-want +got):\n%s", diff)
	}
}

func TestTheHandleOfAPartitionEndsWithTheMIGMode(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb:1")
	uuid, err := m.CreateMIG("0", "1g.10gb", 0)
	must(t, err)
	wantSuccess(t, m.NVML().Init())
	old, ret := m.NVML().DeviceGetHandleByUUID(uuid)
	wantSuccess(t, ret)

	must(t, m.DestroyMIG("0", "all"))
	must(t, m.SetMIGMode("0", false))
	_, err = m.CreateMIG("0", "1g.10gb", 0)
	must(t, err)

	if _, ret := old.GetUUID(); ret == nvml.SUCCESS {
		t.Error("the old handle still works")
	}
	fresh, ret := m.NVML().DeviceGetHandleByUUID(uuid)
	wantSuccess(t, ret)
	_, ret = fresh.GetUUID()
	wantSuccess(t, ret)
}
