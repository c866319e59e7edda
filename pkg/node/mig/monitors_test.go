package mig

import (
	"errors"
	"os"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/release"
)

// installed is a machine's NVML as the plugin opens it, and counts the pauses that its calls meet.
func installed(t *testing.T, m *fakegpu.Machine) (lib *inventory.Library, attempts, paused *int) {
	t.Helper()
	lib, attempts, paused = inventory.OpenLibrary("", m.DriverRoot()), new(int), new(int)
	lib.Release = release.Folder(t.TempDir())
	lib.Load = func(string) (nvml.Interface, error) {
		return &spy{Interface: m.NVML(), before: func(call string) nvml.Return {
			if call == "Init" {
				files, err := os.ReadDir(string(lib.Release))
				must(t, err)
				*attempts, *paused = *attempts+1, *paused+len(files)
			}
			return nvml.SUCCESS
		}}, nil
	}
	return lib, attempts, paused
}

func TestMonitoringThatDoesNotLetGoIsNamed(t *testing.T) {
	m, uuids := newMachine(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	lib, attempts, paused := installed(t, m)
	p, manager := inventory.Partition{GPU: uuids[0], Profile: "1g.10gb", Start: 0}, New(lib)
	_, err := manager.Ensure(t.Context(), p)
	must(t, err)
	// A process in another partition is not what blocks.
	neighbour, err := m.CreateMIG(p.GPU, "1g.10gb", 1)
	must(t, err)
	must(t, m.SetLoad(p.GPU, fakegpu.Load{Processes: []fakegpu.Process{{PID: 7, MIGDevice: neighbour}}}))
	must(t, m.SetClientsBlock(true))
	dcgm, err := fakegpu.Open(m.Dir())
	must(t, err)
	succeeded(t, dcgm.NVML().Init())

	for name, change := range map[string]func() error{
		"Remove": func() error { return manager.Remove(t.Context(), p) },
		"Ensure": func() error {
			_, err := manager.Ensure(t.Context(), inventory.Partition{GPU: uuids[1], Profile: "1g.10gb"})
			return err
		},
	} {
		*attempts, *paused = 0, 0
		err := change()
		wantError(t, err, "monitoring", "dcgm-exporter", "fuser")
		if !errors.Is(err, nvml.ERROR_IN_USE) || *attempts != 4 || *paused != 3 {
			t.Errorf("%s: %v after %d attempts, %d of them in a pause; want 4 and 3", name, err, *attempts, *paused)
		}
	}

	// Each pause costs the other GPUs their Xids, so after three in a row there is none for a while.
	*paused = 0
	for range 4 {
		wantError(t, manager.Remove(t.Context(), p), "monitoring")
	}
	if *paused != 2*3 {
		t.Errorf("four more removals have made %d attempts in a pause, want three in each of the first two", *paused)
	}

	if left, err := os.ReadDir(string(lib.Release)); err != nil || len(left) > 0 {
		t.Errorf("left in the release directory: %v, %v", left, err)
	}
	succeeded(t, dcgm.NVML().Shutdown())
	must(t, manager.Remove(t.Context(), p))

	// After a success, the next monitor gets its pause at once.
	_, err = manager.Ensure(t.Context(), p)
	must(t, err)
	succeeded(t, dcgm.NVML().Init())
	defer func() { succeeded(t, dcgm.NVML().Shutdown()) }()
	*paused = 0
	wantError(t, manager.Remove(t.Context(), p), "monitoring")
	if *paused != 3 {
		t.Errorf("after a success, a blocked removal has made %d attempts in a pause, want 3", *paused)
	}
}

func TestMonitoringIsNotPausedWithoutNeed(t *testing.T) {
	m, uuids := newMachine(t, "h100-sxm5-80gb")
	lib, attempts, paused := installed(t, m)
	p, manager := inventory.Partition{GPU: uuids[0], Profile: "1g.10gb", Start: 0}, New(lib)
	made, err := manager.Ensure(t.Context(), p)
	must(t, err)
	must(t, m.SetLoad(p.GPU, fakegpu.Load{Processes: []fakegpu.Process{{PID: 7, Name: "train", MIGDevice: made.UUID}}}))
	wantError(t, manager.Remove(t.Context(), p), "7 (train)")
	must(t, m.SetLoad(p.GPU, fakegpu.Load{}))
	must(t, manager.Remove(t.Context(), p))
	if *attempts != 3 || *paused != 0 {
		t.Errorf("%d attempts for 3 calls, %d of them in a pause", *attempts, *paused)
	}
}

// The mode stayed pending for an administrator who did as the error said.
func TestTheAdviceForAmpereReleasesTheDriverFirst(t *testing.T) {
	m, uuids := newMachine(t, "a100-sxm4-40gb")
	uuid, manager := uuids[0], New(m.NVML())
	_, err := manager.Ensure(t.Context(), inventory.Partition{GPU: uuid, Profile: "1g.5gb"})
	wantError(t, err, "apportion device release "+uuid+", then nvidia-smi -i "+uuid+" -mig 1", "release --back")
	must(t, m.SetMIGMode(uuid, true))
	wantError(t, manager.EnsureWhole(t.Context(), uuid), "apportion device release "+uuid+", then nvidia-smi -i "+uuid+" -mig 0", "release --back")
}

// The kernel checks for users when a GPU gets its first instance, and the error was a bare code.
func TestWhoKeepsAGPUFromItsFirstInstanceIsNamed(t *testing.T) {
	m, uuids := newMachine(t, "h100-sxm5-80gb")
	lib := m.NVML()
	succeeded(t, lib.Init())
	device, ret := lib.DeviceGetHandleByUUID(uuids[0])
	succeeded(t, ret)
	_, ret = device.SetMigMode(nvml.DEVICE_MIG_ENABLE)
	succeeded(t, ret)
	must(t, m.SetLoad(uuids[0], fakegpu.Load{Processes: []fakegpu.Process{{PID: 4711, Name: "trainer"}}}))
	_, err := New(lib).Ensure(t.Context(), inventory.Partition{GPU: uuids[0], Profile: "1g.10gb"})
	wantError(t, err, "create the GPU instance", "stop what uses the GPU", "4711")
}

func TestOurOwnMonitoringIsNamedIfItDoesNotFollowAPause(t *testing.T) {
	m, uuids := newMachine(t, "h100-sxm5-80gb")
	lib, _, _ := installed(t, m)
	must(t, m.SetClientsBlock(true))
	exporter, err := fakegpu.Open(m.Dir())
	must(t, err)
	succeeded(t, exporter.NVML().Init())
	defer func() { succeeded(t, exporter.NVML().Shutdown()) }()
	held := lib.Release.Hold()
	defer func() { must(t, held.Close()) }()

	_, err = New(lib).Ensure(t.Context(), inventory.Partition{GPU: uuids[0], Profile: "1g.10gb"})
	wantError(t, err, "the exporter of Apportion cannot close NVML")
}
