package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openFake opens a machine with one H100.
func openFake(t *testing.T) (*Host, *fakegpu.Machine) {
	t.Helper()
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "home", GPUs: []string{"h100-sxm5-80gb"}})
	must(t, err)

	h, err := Open(Options{Root: machine.DriverRoot()})
	must(t, err)
	h.lib = machine.NVML()
	return h, machine
}

func TestInAPodOnlyAPartitionIsRefused(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "127.0.0.1")
	h, _ := openFake(t)
	want := "where a kubelet runs"
	if os.Geteuid() != 0 {
		want = "needs root"
	}

	if _, err := Open(Options{Root: h.Root, Partition: true}); !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// failingInit is a library that cannot be initialized.
type failingInit struct {
	nvml.Interface
	with nvml.Return
}

func (f failingInit) Init() nvml.Return { return f.with }

func TestAMissingGPUIsReportedOnlyIfNothingHasSeenOne(t *testing.T) {
	for name, test := range map[string]struct {
		init                   nvml.Return
		removed, emptyBus      bool
		wantError, wantMissing bool
	}{
		"a healthy machine":            {},
		"a sandbox hides the bus":      {emptyBus: true},
		"the GPU was taken out":        {removed: true, emptyBus: true, wantError: true, wantMissing: true},
		"the module finds no GPU":      {init: nvml.ERROR_DRIVER_NOT_LOADED, emptyBus: true, wantError: true, wantMissing: true},
		"the module is not loaded":     {init: nvml.ERROR_DRIVER_NOT_LOADED, wantError: true},
		"a sandbox denies all devices": {init: nvml.ERROR_NO_PERMISSION, emptyBus: true, wantError: true},
	} {
		h, machine := openFake(t)
		if test.init != nvml.SUCCESS {
			h.lib = failingInit{h.lib, test.init}
		}
		if test.removed {
			must(t, machine.RemoveGPU("0"))
		}
		if test.emptyBus {
			h.Root = t.TempDir()
			must(t, os.MkdirAll(filepath.Join(h.Root, "sys/bus/pci/devices"), 0o755))
		}

		_, err := h.Read(t.Context())
		if (err != nil) != test.wantError || strings.Contains(fmt.Sprint(err), "no NVIDIA GPU on its PCI bus") != test.wantMissing {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// failingCount is a library that starts, but cannot list its GPUs.
type failingCount struct{ nvml.Interface }

func (failingCount) DeviceGetCount() (int, nvml.Return) {
	return 0, nvml.ERROR_LIB_RM_VERSION_MISMATCH
}

func TestADriverThatCannotListItsGPUsIsAnError(t *testing.T) {
	h, _ := openFake(t)
	h.lib = failingCount{h.lib}

	if node, err := h.Read(t.Context()); err == nil {
		t.Errorf("got %+v and no error", node)
	}
}

func TestRestoreSaysWhyTheMIGModeStaysOn(t *testing.T) {
	h, machine := openFake(t)
	_, err := machine.CreateMIG("0", "3g.40gb", 4)
	must(t, err)
	node, err := h.Read(t.Context())
	must(t, err)

	err = h.Restore(t.Context(), inventory.Partition{GPU: node.GPUs[0].UUID, Profile: "1g.10gb"})
	if !strings.Contains(fmt.Sprint(err), "3g.40gb") {
		t.Errorf("got %v, want the name of the other partition", err)
	}
}

func TestADriverWithoutAListOfMPSClientsIsNotTakenForBusy(t *testing.T) {
	const list = "nvmlDeviceGetMPSComputeRunningProcesses"
	h, machine := openFake(t)
	must(t, machine.HideSymbols(list, list+"_v2", list+"_v3"))
	node, err := h.Read(t.Context())
	must(t, err)

	if objection, err := h.Objection(t.Context(), node, node.GPUs[0]); objection != "" || err != nil {
		t.Errorf("got %q, %v", objection, err)
	}
}
