package passthrough

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/release"
	"apportion.dev/apportion/pkg/node/mig"
)

func TestAChangeOfMIGDoesNotEndThePauseOfARebind(t *testing.T) {
	machine, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "a", DriverVersion: "580.95.05", GPUs: []string{"h100-sxm5-80gb"}})
	must(t, err)
	lib := inventory.OpenLibrary(os.DevNull, t.TempDir())
	lib.Release = release.Folder(t.TempDir())
	lib.Load = func(string) (nvml.Interface, error) { return machine.NVML(), nil }

	source := inventory.NewNVML(inventory.Options{Library: lib, SysFS: machine.SysFS()})
	node, err := source.Snapshot(t.Context())
	must(t, err)
	must(t, source.Close())

	manager := mig.New(lib)
	partition := inventory.Partition{GPU: node.GPUs[0].UUID, Profile: "1g.10gb"}
	_, err = manager.Ensure(t.Context(), partition)
	must(t, err)

	// Another program's monitoring blocks the removal.
	must(t, machine.SetClientsBlock(true))
	other, err := fakegpu.Open(machine.Dir())
	must(t, err)
	if ret := other.NVML().Init(); ret != nvml.SUCCESS {
		t.Fatal(ret)
	}
	defer func() {
		if ret := other.NVML().Shutdown(); ret != nvml.SUCCESS {
			t.Error(ret)
		}
	}()

	must(t, (&Lender{Library: lib}).paused(t.Context(), func(ctx context.Context) error {
		if err := manager.Remove(ctx, partition); !errors.Is(err, nvml.ERROR_IN_USE) {
			t.Errorf("the removal gives %v, although it is blocked to the end", err)
		}
		if !lib.Release.Paused() {
			t.Error("the pause has ended during the rebind")
		}
		return nil
	}))
	if lib.Release.Paused() {
		t.Error("the pause has outlasted both")
	}
}
