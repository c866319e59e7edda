package cdi

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"
	"tags.cncf.io/container-device-interface/specs-go"
)

// A node's nvidia-container-runtime reads what a spec has added to a container, and may be a year older
// than nvcdi. Before you add a line here, read what older runtimes do with it, and run make test-nvidia.
func TestAnUpdateOfNvcdiAddsNothingUnnoticed(t *testing.T) {
	f := newFixture(t)
	if err := f.machine.SetMIGMode(f.gpus[1], true); err != nil {
		t.Fatal(err)
	}
	spec, _ := f.write(t, f.gpus[0], f.createMIG(t, 1, "1g.5gb", 0))

	got := sets.New[string]()
	for _, edits := range []specs.ContainerEdits{spec.ContainerEdits, spec.Devices[0].ContainerEdits, spec.Devices[1].ContainerEdits} {
		for _, hook := range edits.Hooks {
			got.Insert("hook " + hook.HookName + " " + hook.Args[1])
		}
		for _, variable := range edits.Env {
			// A directory depends on the machine's architecture.
			beforePath, _, _ := strings.Cut(variable, "/")
			got.Insert("variable " + beforePath)
		}
		for _, mount := range edits.Mounts {
			isDriverFile := strings.HasPrefix(mount.HostPath, "/host/driver/") && !strings.HasPrefix(mount.HostPath, "/host/driver/dev/")
			if !isDriverFile {
				got.Insert("mount " + mount.ContainerPath)
			}
		}
	}

	want := []string{
		"hook createContainer create-symlinks",
		"hook createContainer disable-device-node-modification",
		"hook createContainer enable-cuda-compat",
		"hook createContainer update-application-profile",
		"hook createContainer update-ldcache",
		"variable NVIDIA_CTK_LIBCUDA_DIR=",
		"variable NVIDIA_VISIBLE_DEVICES=void",
	}
	if diff := cmp.Diff(want, sets.List(got)); diff != "" {
		t.Errorf("beside the driver's files, the spec has (-want +got):\n%s", diff)
	}
}
