package memlimit

import (
	"math"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

const gib = 1 << 30

// machineWithLimits has an A100 of 40 GiB and a driver that can limit memory.
func machineWithLimits(t *testing.T) (machine *fakegpu.Machine, device nvml.Device, uuid string) {
	t.Helper()
	machine, err := fakegpu.Create(filepath.Join(t.TempDir(), "machine"), fakegpu.Spec{
		Node: "node-a", FirstMinor: 3, DriverVersion: "615.43.02", GPUs: []string{"a100-sxm4-40gb"},
	})
	if err != nil {
		t.Fatal(err)
	}
	library := machine.NVML()
	if ret := library.Init(); ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	t.Cleanup(func() { library.Shutdown() })
	device, ret := library.DeviceGetHandleByIndex(0)
	if ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	if uuid, ret = device.GetUUID(); ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	return machine, device, uuid
}

func TestLimitsThatCannotBe(t *testing.T) {
	machine, device, uuid := machineWithLimits(t)
	cgroup := t.TempDir()
	other := "GPU-00000000-0000-4000-8000-000000000000"
	if err := Apply(machine.NVML(), uuid, cgroup, Limit{30 * gib, 30 * gib}); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name, gpu, cgroup string
		limit             Limit
		want              string
	}{
		{"no hard limit", uuid, cgroup, Limit{}, "hard limit is 0"},
		{"soft above hard", uuid, cgroup, Limit{2 * gib, gib}, "soft limit 2147483648 is not between"},
		{"NVML's word for no limit", uuid, cgroup, Limit{1, math.MaxUint64}, "means no limit"},
		{"more than the GPU has", uuid, cgroup, Limit{60 * gib, 60 * gib}, "to 64424509440 bytes (soft 64424509440): ERROR_INVALID_ARGUMENT"},
		{"no such GPU", other, cgroup, Limit{gib, gib}, "find GPU " + other},
		{"no such cgroup", uuid, filepath.Join(cgroup, "gone"), Limit{gib, gib}, "ERROR_OPERATING_SYSTEM"},
	} {
		if err := Apply(machine.NVML(), test.gpu, test.cgroup, test.limit); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error is %v, want one with %q", test.name, err, test.want)
		}
	}
	if got, ret := device.GetMemoryLimits_v1(cgroup); ret != nvml.SUCCESS || got.HardLimit != 30*gib {
		t.Errorf("the limit is %+v, %v; want it as it was", got, ret)
	}
}

func TestDriversThatCannotLimit(t *testing.T) {
	machine, _, uuid := machineWithLimits(t)
	cgroup := t.TempDir()
	for _, test := range []struct {
		name   string
		change func() error
		want   string
	}{
		{"an older driver", func() error { return machine.SetDriverVersion("610.11") }, "615 or newer"},
		{"no driver", func() error { return machine.SetDriverVersion("none") }, "initialize NVML"},
		{"half of the calls", func() error {
			if err := machine.SetDriverVersion("615.43.02"); err != nil {
				return err
			}
			return machine.HideSymbols("nvmlDeviceGetMemoryLimits_v1")
		}, "nvmlDeviceGetMemoryLimits_v1"},
	} {
		if err := test.change(); err != nil {
			t.Fatal(err)
		}
		if err := Apply(machine.NVML(), uuid, cgroup, Limit{gib, gib}); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: error is %v, want one with %q", test.name, err, test.want)
		}
	}
}

func TestWhereNVMLWasSearchedForInVainTheErrorSaysWhere(t *testing.T) {
	root := t.TempDir()
	err := Apply(inventory.OpenLibrary("", root), "GPU-x", t.TempDir(), Limit{gib, gib})
	if err == nil || !strings.Contains(err.Error(), "driver root "+root) {
		t.Errorf("error is %v", err)
	}
}

// extensions have every symbol.
type extensions struct{}

func (extensions) LookupSymbol(string) error { return nil }

// answers gives an NVML whose one GPU answers a set and a read in this way.
func answers(set nvml.Return, limits nvml.MemoryLimits_v1, get nvml.Return) nvml.Interface {
	device := &mock.Device{
		GetMemoryLimits_v1Func: func(string) (nvml.MemoryLimits_v1, nvml.Return) { return limits, get },
		SetMemoryLimits_v1Func: func(string, uint64, uint64) nvml.Return { return set },
	}
	return &mock.Interface{
		InitFunc:                  func() nvml.Return { return nvml.SUCCESS },
		ShutdownFunc:              func() nvml.Return { return nvml.SUCCESS },
		ExtensionsFunc:            func() nvml.ExtendedInterface { return extensions{} },
		DeviceGetHandleByUUIDFunc: func(string) (nvml.Device, nvml.Return) { return device, nvml.SUCCESS },
	}
}

func TestALimitThatNVMLDoesNotKeepIsAnError(t *testing.T) {
	const ok = nvml.SUCCESS
	for _, test := range []struct {
		name     string
		set, get nvml.Return
		read     Limit
		err      string
	}{
		{"kept", ok, ok, Limit{10, 10}, ""},
		{"kept something else", ok, ok, Limit{10, 4096}, "is 4096 bytes (soft 10) after it was set to 10 bytes (soft 10)"},
		{"kept another soft limit", ok, ok, Limit{0, 10}, "(soft 0) after"},
		{"kept nothing, as nvml.h says it", ok, nvml.ERROR_NOT_FOUND, Limit{}, "after it was set"},
		{"kept nothing, as the driver says it", ok, nvml.ERROR_NOT_SUPPORTED, Limit{}, "after it was set"},
		{"not read back", ok, nvml.ERROR_UNKNOWN, Limit{}, "read the limit: ERROR_UNKNOWN"},
		{"not root", nvml.ERROR_NO_PERMISSION, ok, Limit{}, "on GPU GPU-x: set the limit to 10 bytes (soft 10): ERROR_NO_PERMISSION: the container runtime has to run this hook as root"},
		{"a GPU that needs a reset", nvml.ERROR_RESET_REQUIRED, ok, Limit{}, "nvidia-smi --gpu-reset"},
		{"a cgroup of version 1", nvml.ERROR_OPERATING_SYSTEM, ok, Limit{}, "systemd.unified_cgroup_hierarchy=1"},
		{"a cgroup without dmem files", nvml.ERROR_NOT_FOUND, ok, Limit{}, "the dmem controller has to be enabled"},
		{"a library whose driver is older", nvml.ERROR_FUNCTION_NOT_FOUND, ok, Limit{}, "615 or newer"},
		{"a driver without a backend", nvml.ERROR_NOT_SUPPORTED, ok, Limit{}, "RmMemacctMode"},
	} {
		lib := answers(test.set, nvml.MemoryLimits_v1{SoftLimit: test.read.Soft, HardLimit: test.read.Hard}, test.get)
		err := Apply(lib, "GPU-x", t.TempDir(), Limit{10, 10})
		if test.err == "" && err != nil || test.err != "" && (err == nil || !strings.Contains(err.Error(), test.err)) {
			t.Errorf("%s: error is %v, want %q", test.name, err, test.err)
		}
	}
}

func TestAShareIsLimitedWhileAnotherGPUIsLost(t *testing.T) {
	machine, device, uuid := machineWithLimits(t)
	other, err := machine.AddGPU("a100-sxm4-40gb", -1)
	if err == nil {
		err = machine.LoseGPUWith(other, "insufficient-power")
	}
	if err != nil {
		t.Fatal(err)
	}
	cgroup := t.TempDir()
	if err := Apply(machine.NVML(), uuid, cgroup, Limit{gib, gib}); err != nil {
		t.Fatal(err)
	}
	if got, ret := device.GetMemoryLimits_v1(cgroup); ret != nvml.SUCCESS || got.HardLimit != gib {
		t.Errorf("the limit is %+v, %v", got, ret)
	}
}
