package cdi

import (
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// searchingFixture has one T4 whose driver is searched for below the machine's root directory,
// which the container runtime knows as /.
func searchingFixture(t *testing.T, layout fakeroot.Layout) *fixture {
	t.Helper()
	machine, err := fakegpu.Create(filepath.Join(t.TempDir(), "machine"), fakegpu.Spec{Node: "node-a", FirstMinor: 3, GPUs: []string{"t4"}, Layout: layout})
	if err != nil {
		t.Fatal(err)
	}
	summary, err := machine.Summary()
	if err != nil {
		t.Fatal(err)
	}
	f := &fixture{machine: machine, dir: t.TempDir(), gpus: []string{summary.GPUs[0].UUID}}
	f.Writer = f.newWriter(t, machine.NVML())
	f.options.FindDriverRoot, f.options.HostDriverRoot = true, "/"
	return f
}

// hostPaths are the host's paths of what a container gets, by the file's name in the container.
func (f *fixture) hostPaths(t *testing.T) map[string]string {
	t.Helper()
	spec, _ := f.write(t, f.gpus[0])
	paths := map[string]string{}
	for _, m := range spec.ContainerEdits.Mounts {
		paths[path.Base(m.ContainerPath)] = m.HostPath
	}
	for _, d := range append(spec.ContainerEdits.DeviceNodes, spec.Devices[0].ContainerEdits.DeviceNodes...) {
		paths[strings.TrimPrefix(d.Path, "/dev/")] = d.HostPath
	}
	if err := f.Probe(t.Context(), f.gpus[0]); err != nil {
		t.Error(err)
	}
	return paths
}

func TestContainersGetTheDriverOfEachPlatform(t *testing.T) {
	for layout, want := range map[fakeroot.Layout]struct{ libraries, programs, devices string }{
		"host":         {"/" + fakeroot.LibraryDir, "/usr/bin", "/dev"},
		"gpu-operator": {"/run/nvidia/driver/" + fakeroot.LibraryDir, "/run/nvidia/driver/usr/bin", "/run/nvidia/driver/dev"},
		"gke":          {"/home/kubernetes/bin/nvidia/lib64", "/home/kubernetes/bin/nvidia/bin", "/dev"},
		"bottlerocket": {"/usr/lib/nvidia/tesla", "/usr/libexec/nvidia/tesla/bin", "/dev"},
		"talos":        {"/usr/local/glibc/usr/lib", "/usr/local/bin", "/dev"},
		"ld-cache":     {"/opt/gpu-driver/lib", "/usr/bin", "/dev"},
	} {
		t.Run(string(layout), func(t *testing.T) {
			got := searchingFixture(t, layout).hostPaths(t)
			for name, dir := range map[string]string{
				"libcuda.so.580.95.05": want.libraries, "libnvidia-ml.so.580.95.05": want.libraries,
				"nvidia-cuda-mps-control": want.programs, "nvidiactl": want.devices, "nvidia3": want.devices,
			} {
				if got[name] != dir+"/"+name {
					t.Errorf("%s comes from %q, want it from %s", name, got[name], dir)
				}
			}
			if got["nvidia-smi"] == "" {
				t.Error("containers have no nvidia-smi")
			}
		})
	}
}

func TestSpecsFollowADriverThatMoves(t *testing.T) {
	f := searchingFixture(t, fakeroot.LayoutGKE)
	f.hostPaths(t)
	root := f.machine.DriverRoot()
	if err := os.Mkdir(root+"/opt", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(root+"/home/kubernetes/bin/nvidia", root+"/opt/nvidia"); err != nil {
		t.Fatal(err)
	}
	if got := f.hostPaths(t)["libcuda.so.580.95.05"]; got != "/opt/nvidia/lib64/libcuda.so.580.95.05" {
		t.Errorf("libcuda comes from %q", got)
	}
}
