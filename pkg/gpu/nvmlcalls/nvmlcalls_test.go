package nvmlcalls

import (
	"os"
	"reflect"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/release"
)

// rig is an open library with a T4, and an H100 that has one partition.
type rig struct {
	*testing.T
	*Tracker
	machine   *fakegpu.Machine
	lib       *inventory.Library
	t4, h100  nvml.Device
	partition string
}

// withRig runs a test with the default limits, on a clock that skips the waiting.
func withRig(t *testing.T, test func(rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := rig{T: t, lib: inventory.OpenLibrary(os.DevNull, t.TempDir())}
		var err error
		r.machine, err = fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "a", DriverVersion: "580.95.05", GPUs: []string{"t4", "h100-sxm5-80gb"}})
		r.must(err)
		r.must(r.machine.SetMIGMode("1", true))
		r.partition, err = r.machine.CreateMIG("1", "7g.80gb", 0)
		r.must(err)

		r.lib.Load = func(string) (nvml.Interface, error) { return r.machine.NVML(), nil }
		r.lib.Release = release.Folder(t.TempDir())
		r.Tracker = Track(r.lib)
		r.takes(0, nvml.SUCCESS, r.lib.Init)
		r.t4, _ = r.lib.DeviceGetHandleByIndex(0)
		r.h100, _ = r.lib.DeviceGetHandleByIndex(1)

		defer r.heal()
		test(r)
	})
}

func (r rig) must(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r rig) heal() {
	r.Helper()
	r.must(r.machine.EndStalls(""))
	time.Sleep(time.Second)

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.calls) > 0 {
		r.Errorf("after the hang, there are %v", r.calls)
	}
}

func (r rig) takes(seconds int, want nvml.Return, call func() nvml.Return) {
	r.Helper()
	began := time.Now()
	if got := call(); got != want || time.Since(began) != time.Duration(seconds)*time.Second {
		r.Errorf("the call returned %d after %s, want %d after %d seconds", got, time.Since(began), want, seconds)
	}
}

func code[T any](_ T, ret nvml.Return) nvml.Return { return ret }

func nameOf(device nvml.Device) func() nvml.Return {
	return func() nvml.Return { return code(device.GetName()) }
}

func TestAReadThatHangsIsAbandonedWithItsGPU(t *testing.T) {
	withRig(t, func(r rig) {
		byIndex, _ := r.h100.GetMigDeviceHandleByIndex(0)
		byUUID, _ := r.lib.DeviceGetHandleByUUID(r.partition)
		profile, _ := r.h100.GetGpuInstanceProfileInfo(nvml.GPU_INSTANCE_PROFILE_7_SLICE)
		instances, _ := r.h100.GetGpuInstances(&profile)

		for want, call := range map[Call]func() nvml.Return{
			{"DeviceGetCount", ""}:          func() nvml.Return { return code(r.lib.DeviceGetCount()) },
			{"DeviceGetHandleByIndex", "0"}: func() nvml.Return { return code(r.lib.DeviceGetHandleByIndex(0)) },
			{"GetName", "1"}:                nameOf(r.h100),
			{"GetMemoryInfo", "1"}:          func() nvml.Return { return code(r.lib.DeviceGetMemoryInfo(r.h100)) },
			{"GetUUID", "1"}:                func() nvml.Return { return code(byIndex.GetUUID()) },
			{"GetUUID", r.partition}:        func() nvml.Return { return code(byUUID.GetUUID()) },
			{"GetInfo", "1"}:                func() nvml.Return { return code(instances[0].GetInfo()) },
		} {
			r.must(r.machine.Stall("", "", fakegpu.Forever))
			r.takes(20, inventory.NoAnswer, call)
			r.takes(0, inventory.NoAnswer, call)
			if got := r.Hung(); !slices.Equal(got, []Call{want}) {
				r.Errorf("abandoned are %v, want %v", got, want)
			}

			r.heal()
			r.takes(0, nvml.SUCCESS, call)
		}
	})
}

func TestAGPUWhoseCallsTimeOutNeverSeemsWell(t *testing.T) {
	withRig(t, func(r rig) {
		r.must(r.machine.Stall("1", "", 45*time.Second))
		r.takes(20, inventory.NoAnswer, nameOf(r.h100))
		for range 150 {
			time.Sleep(time.Second)
			r.takes(0, inventory.NoAnswer, nameOf(r.h100))
			r.takes(0, nvml.SUCCESS, nameOf(r.t4))
		}

		r.must(r.machine.EndStalls(""))
	})
}

func TestAGPUThatIsOnlySlowAfterAHangComesBack(t *testing.T) {
	withRig(t, func(r rig) {
		r.must(r.machine.Stall("1", "", fakegpu.Forever))
		r.takes(20, inventory.NoAnswer, nameOf(r.h100))

		r.must(r.machine.Stall("1", "", 9*time.Second))
		time.Sleep(time.Minute)
		r.takes(9, nvml.SUCCESS, nameOf(r.h100))
	})
}

func TestChangesAndStartsMayBeSlow(t *testing.T) {
	withRig(t, func(r rig) {
		r.must(r.machine.Stall("0", "nvmlDeviceSetComputeMode", 90*time.Second))
		r.must(r.machine.Stall("1", "nvmlDeviceGetName", 50*time.Second))
		go r.takes(50, nvml.SUCCESS, nameOf(r.h100))
		r.takes(90, nvml.SUCCESS, func() nvml.Return { return r.t4.SetComputeMode(nvml.COMPUTEMODE_DEFAULT) })

		r.takes(0, nvml.SUCCESS, r.lib.Shutdown)
		r.must(r.machine.Stall("", "", 50*time.Second))
		r.takes(50, nvml.SUCCESS, r.lib.Init)
		r.takes(50, nvml.SUCCESS, func() nvml.Return { return code(r.lib.DeviceGetHandleByIndex(0)) })
	})
}

func TestAnAbandonedReadIsAUserOfNVML(t *testing.T) {
	withRig(t, func(r rig) {
		released := func() bool {
			folder, err := os.Open(string(r.lib.Release))
			r.must(err)
			defer func() { r.must(folder.Close()) }()
			return syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil
		}
		r.must(r.machine.Stall("", "", fakegpu.Forever))
		r.takes(20, inventory.NoAnswer, nameOf(r.h100))

		r.takes(0, nvml.SUCCESS, r.lib.Shutdown)
		r.takes(0, nvml.SUCCESS, r.lib.Init)
		r.takes(0, nvml.SUCCESS, r.lib.Shutdown)
		if released() {
			r.Error("the driver is released during the read")
		}

		r.heal()
		r.takes(0, nvml.ERROR_UNINITIALIZED, nameOf(r.t4))
		if !released() {
			r.Error("the driver is not released after the read")
		}
	})
}

func TestAnAbandonedReadWritesToNoBufferOfItsCaller(t *testing.T) {
	withRig(t, func(r rig) {
		asked := nvml.FieldValue{FieldId: nvml.FI_DEV_GET_GPU_RECOVERY_ACTION, NvmlReturn: 77}
		values := []nvml.FieldValue{asked}
		r.must(r.machine.Stall("1", "", fakegpu.Forever))
		r.takes(20, inventory.NoAnswer, func() nvml.Return { return r.h100.GetFieldValues(values) })

		r.heal()
		if values[0] != asked {
			r.Errorf("the values became %v", values)
		}
	})
}

func TestAKnownGPUIsOpenedWithoutASearch(t *testing.T) {
	withRig(t, func(r rig) {
		uuid, _ := r.h100.GetUUID()
		r.must(r.machine.Stall("", "nvmlDeviceGetHandleByUUID", fakegpu.Forever))
		open := func(uuid string) func() nvml.Return {
			return func() nvml.Return {
				handle, ret := inventory.Handle(r.lib, uuid)
				if found, _ := handle.GetUUID(); found != uuid {
					r.Errorf("%s was opened for %s", found, uuid)
				}
				return ret
			}
		}

		r.takes(0, nvml.SUCCESS, open(uuid))
		r.takes(20, nvml.SUCCESS, open(r.partition))
		r.takes(0, nvml.SUCCESS, open(r.partition))

		r.indexes[uuid] = 0 // The GPUs were renumbered.
		r.takes(0, nvml.SUCCESS, open(uuid))
	})
}

func TestAHangInAnyCallOfAReadingKeepsTheLastFacts(t *testing.T) {
	withRig(t, func(r rig) {
		source := inventory.NewNVML(inventory.Options{Library: r.lib, SysFS: r.machine.SysFS()})
		r.must(r.machine.CountCalls())
		before, err := source.Snapshot(r.Context())
		r.must(err)
		calls, err := r.machine.Calls(os.Getpid())
		r.must(err)
		if len(calls) < 25 {
			r.Fatalf("a reading makes only these calls: %v", calls)
		}

		for call := range calls {
			r.must(r.machine.Stall("", call, fakegpu.Forever))
			during, err := source.Snapshot(r.Context())
			r.must(err)

			want := before
			want.GPUs = slices.Clone(before.GPUs)
			for i, gpu := range during.GPUs {
				if gpu.NotAnswering {
					want.GPUs[i] = want.GPUs[i].WithProblemOf(gpu)
				}
			}
			// The question about a drain must not take a GPU away.
			harmless := call == "nvmlDeviceQueryDrainState"
			if !reflect.DeepEqual(during, want) || reflect.DeepEqual(during, before) != harmless {
				r.Errorf("while %s hangs, the node is %+v", call, during)
			}
			r.heal()
		}
	})
}

func TestOnlyAChangeThatTakesAMinuteHangs(t *testing.T) {
	withRig(t, func(r rig) {
		r.must(r.machine.Stall("0", "nvmlDeviceSetComputeMode", 90*time.Second))
		go r.takes(90, nvml.SUCCESS, func() nvml.Return { return r.t4.SetComputeMode(nvml.COMPUTEMODE_DEFAULT) })
		for _, want := range []int{0, 1, 0} {
			time.Sleep(40 * time.Second)
			if got := r.Hung(); len(got) != want {
				r.Errorf("%v hang, want %d", got, want)
			}
		}
	})
}
