package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// upgradeUnderLibrary unloads and replaces the driver of a machine whose library this
// process has loaded, and writes down how each step went.
func upgradeUnderLibrary(driverRoot string) ([]string, error) {
	m, err := fakegpu.Open(filepath.Dir(driverRoot))
	if err != nil {
		return nil, err
	}
	path, err := inventory.FindLibrary("", driverRoot)
	if err != nil {
		return nil, err
	}
	library := nvml.New(nvml.WithLibraryPath(path))
	var steps []string
	note := func(step string, result error) {
		if errors.Is(result, nvml.SUCCESS) {
			result = nil
		}
		steps = append(steps, strings.TrimSpace(fmt.Sprint(step, ": ", result)))
	}
	note("init", library.Init())
	note("init again", library.Init())
	note("shutdown", library.Shutdown())
	note("unload", m.SetDriverVersion("none"))
	note("upgrade", m.SetDriverVersion("620.10.01"))
	note("init while in use", library.Init())
	note("shutdown", library.Shutdown())
	note("shutdown", library.Shutdown())
	note("init of the old library", library.Init())
	note("unload", m.SetDriverVersion("none"))
	note("init without a driver", library.Init())
	note("old driver", m.SetDriverVersion(driverVersion))
	note("init of the old driver", library.Init())
	return steps, nil
}

func TestADriverInUseCannotBeUnloadedAndAnOldLibraryDoesNotFitANewDriver(t *testing.T) {
	m := newMachine(t, "t4")
	var got []string
	readThroughLibrary(t, m, "upgrade", &got)
	want := []string{
		"init: <nil>",
		"init again: <nil>",
		"shutdown: <nil>",
		"unload: the driver cannot be unloaded: first stop the processes that use NVML or allocate memory",
		"upgrade: <nil>",
		"init while in use: <nil>",
		"shutdown: <nil>",
		"shutdown: <nil>",
		"init of the old library: Driver/library version mismatch",
		"unload: <nil>",
		"init without a driver: Driver Not Loaded",
		"old driver: <nil>",
		"init of the old driver: <nil>",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("wanted (-), got (+):\n%s", diff)
	}
}
