package gpumetrics

import (
	"context"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
)

// TestOldLibraryDoesNotAbort reads the inventory and all fields through the real go-nvml from a
// library that lacks most functions. A call of one of those would end the process, so it is
// done in another process.
func TestOldLibraryDoesNotAbort(t *testing.T) {
	readInAnotherProcess(t, "-USUCCESSORS", "GetTemperature")
}

func TestTheTemperatureOutlivesItsOldFunction(t *testing.T) {
	readInAnotherProcess(t, "-DSUCCESSORS", "GetTemperatureV")
}

// readInAnotherProcess compiles the library with a flag, and expects the tracker to see a call.
func readInAnotherProcess(t *testing.T, flag, call string) {
	const variable = "APPORTION_TEST_NVML_LIBRARY"
	if path := os.Getenv(variable); path != "" {
		readOldLibrary(t, path, call)
		return
	}
	compiler, err := exec.LookPath("cc")
	if err != nil {
		t.Skip("no C compiler")
	}
	path := filepath.Join(t.TempDir(), "libnvidia-ml.so.1")
	if out, err := exec.CommandContext(t.Context(), compiler, flag, "-shared", "-fPIC", "-o", path, "testdata/oldnvml.c").CombinedOutput(); err != nil {
		t.Fatalf("compiling the library: %v\n%s", err, out)
	}
	again := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	again.Env = append(os.Environ(), variable+"="+path)
	if out, err := again.CombinedOutput(); err != nil {
		t.Errorf("reading from the library: %v\n%s", err, out)
	}
}

func readOldLibrary(t *testing.T, path, call string) {
	library := inventory.OpenLibrary(path, "")
	tracker := nvmlcalls.Track(library)
	node := inventoryOfOldLibrary(t, library)
	// The library does not know partitions.
	node.GPUs[0].MIG = inventory.MIG{Enabled: new(true), Instances: []inventory.MIGInstance{{ID: 7, UUID: mig0}}}
	r := newReader(t, library, allNames()...)
	for second := range 2 {
		devices := r.Read(t.Context(), node, time.Unix(int64(second), 0)).Devices
		if len(devices) != 2 {
			t.Fatalf("devices %+v", devices)
		}
		wantValues(t, r, devices[0], map[string]Value{
			"DCGM_FI_DEV_GPU_TEMP": of(41), "DCGM_FI_DEV_FB_TOTAL": of(11441), "DCGM_FI_DEV_FB_USED": of(441), "DCGM_FI_DEV_FB_FREE": of(11000),
			"DCGM_FI_DRIVER_VERSION": words("390.157"), "DCGM_FI_NVML_VERSION": words("9.390.157"),
			"DCGM_FI_DEV_NAME": words("Tesla K80"), "DCGM_FI_DEV_BRAND": words("Tesla"), "DCGM_FI_DEV_MIG_MODE": of(1),
		})
		wantValues(t, r, devices[1], map[string]Value{
			"DCGM_FI_DRIVER_VERSION": words("390.157"), "DCGM_FI_NVML_VERSION": words("9.390.157"),
			"DCGM_FI_DEV_NAME": words("Tesla K80"), "DCGM_FI_DEV_BRAND": words("Tesla"),
		})
	}
	if results := tracker.Results(); !slices.Contains(results, nvmlcalls.Result{Name: call, Code: nvml.SUCCESS}) {
		t.Errorf("%s is not among the tracked calls %v", call, results)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

func inventoryOfOldLibrary(t *testing.T, library nvml.Interface) (node inventory.Node) {
	const device = "devices/pci0000:00/0000:07:00.0"
	source := inventory.NewNVML(inventory.Options{Library: library, SysFS: fstest.MapFS{
		device + "/numa_node":          {Data: []byte("1\n")},
		"bus/pci/devices/0000:07:00.0": {Data: []byte("../../../" + device), Mode: fs.ModeSymlink},
	}})
	ctx, stop := context.WithCancel(t.Context())
	// Before it returns it looks for events, which the library does not have.
	source.Watch(ctx, func(first inventory.Node) {
		node = first
		stop()
	})
	want := inventory.Node{
		DriverVersion: inventory.Version{Raw: "390.157", Semver: "390.157.0"},
		DriverRoot:    "/",
		GPUs: []inventory.GPU{{
			UUID: uuid0, Minor: new(3), PCIBusID: "0000:07:00.0", PCIeRoot: "pci0000:00", NUMANode: new(1),
			ProductName: "Tesla K80", Brand: "Tesla", CUDAComputeCapability: inventory.Version{Raw: "3.7", Semver: "3.7.0"},
			MemoryBytes: new(uint64(11441 << 20)), MIG: inventory.MIG{Capable: new(false)}, MemoryLimits: new(false),
		}},
	}
	if diff := cmp.Diff(want, node); diff != "" {
		t.Errorf("node (-want +got):\n%s", diff)
	}
	if err := source.Close(); err != nil {
		t.Error(err)
	}
	return node
}
