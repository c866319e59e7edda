package cdi

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"tags.cncf.io/container-device-interface/specs-go"
)

// The driver makes its device nodes when a program first needs them, and some services
// start after the kubelet's plugin.
func TestWhatAppearsAfterTheFirstClaimIsInTheNextOne(t *testing.T) {
	node := func(spec specs.ContainerEdits, path string) bool { return slices.Contains(nodePaths(spec), path) }
	mount := func(spec specs.ContainerEdits, path string) bool {
		return slices.ContainsFunc(spec.Mounts, func(m *specs.Mount) bool { return m.ContainerPath == path })
	}
	tests := []struct {
		path string
		has  func(specs.ContainerEdits, string) bool
	}{
		{"/dev/nvidia-modeset", node},
		{"/run/nvidia-persistenced/socket", mount},
		{"/run/nvidia-fabricmanager/socket", mount},
	}
	for _, test := range tests {
		t.Run(test.path, func(t *testing.T) {
			f := newFixture(t)
			f.unloadModeset(t)
			path := filepath.Join(f.machine.DriverRoot(), test.path)
			aside := filepath.Join(t.TempDir(), "aside")
			if _, err := os.Lstat(path); err != nil {
				if err := os.WriteFile(aside, nil, 0o600); err != nil {
					t.Fatal(err)
				}
			} else if err := os.Rename(path, aside); err != nil {
				t.Fatal(err)
			}
			before, old := f.write(t, f.gpus[0])
			if test.has(before.ContainerEdits, test.path) {
				t.Fatal("the container has what is not there")
			}
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Rename(aside, path); err != nil {
				t.Fatal(err)
			}
			after, _ := f.write(t, f.gpus[0])
			if !test.has(after.ContainerEdits, test.path) {
				t.Error("the container does not have it")
			}
			if same, err := f.Has(uid, []byte(old)); same || err != nil {
				t.Errorf("the first claim's spec is taken for right: %t, %v", same, err)
			}
		})
	}
}

func TestNoContainerStartsWithoutTheControlNodes(t *testing.T) {
	for name, advice := range map[string]string{"nvidiactl": "nvidia-modprobe -c 255", "nvidia-uvm": "nvidia-modprobe -u -c 0"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			// Without the kernel's list no node can be created.
			if err := os.Remove(filepath.Join(f.machine.DriverRoot(), "proc/devices")); err != nil {
				t.Fatal(err)
			}
			path, aside := filepath.Join(f.machine.DriverRoot(), "dev", name), filepath.Join(t.TempDir(), name)
			if err := os.Rename(path, aside); err != nil {
				t.Fatal(err)
			}
			_, err := f.Render(t.Context(), []Device{{Name: "a", GPU: f.gpus[0]}}, "")
			for _, want := range []string{path, advice} {
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error is %v, want %q in it", err, want)
				}
			}
			if err := os.Rename(aside, path); err != nil {
				t.Fatal(err)
			}
			spec, _ := f.write(t, f.gpus[0])
			if !slices.Contains(nodePaths(spec.ContainerEdits), "/dev/"+name) {
				t.Errorf("no /dev/%s for the container: %v", name, nodePaths(spec.ContainerEdits))
			}
		})
	}
}

// Otherwise each start of the plugin would write the specs of all claims again.
func TestAnotherProcessRendersTheSameSpec(t *testing.T) {
	f := newFixture(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	partition := f.createMIG(t, 1, "1g.10gb", 3)
	_, first := f.write(t, f.gpus[0], partition)
	for range 5 {
		f.Writer = f.newWriter(t, f.machine.NVML())
		if _, again := f.write(t, f.gpus[0], partition); again != first {
			t.Fatalf("the spec was\n%s\nand is\n%s", first, again)
		}
	}
}

func TestANoteIsReadBackFromTheSpec(t *testing.T) {
	f := newFixture(t)
	read := func(want string) {
		t.Helper()
		if got, err := f.Note(uid); got != want || err != nil {
			t.Errorf("the note is %q, %v; want %q", got, err, want)
		}
	}
	read("")
	const note = `{"claim":"<a&b>"}`
	spec, err := f.Render(t.Context(), []Device{{Name: "a", GPU: f.gpus[0]}}, note)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Write(uid, spec); err != nil {
		t.Fatal(err)
	}
	read(note)
	if err := f.Write(uid, spec[:100]); err != nil {
		t.Fatal(err)
	}
	read("")
}

// The driver was loaded again, and the kernel gave its nodes other numbers.
func TestADeviceNodeThatWasMadeAnewHasItsNewNumbersInTheSpec(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.settle(t)
	_, old := f.write(t, f.gpus[0])
	node, anew := filepath.Join(f.machine.DriverRoot(), "dev/nvidia-modeset"), filepath.Join(f.machine.DriverRoot(), "dev/nvidia4")
	var stat unix.Stat_t
	if err := unix.Stat(anew, &stat); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(anew, node); err != nil {
		t.Fatal(err)
	}
	spec, now := f.write(t, f.gpus[0])
	i := slices.IndexFunc(spec.ContainerEdits.DeviceNodes, func(n *specs.DeviceNode) bool { return n.Path == "/dev/nvidia-modeset" })
	if got, want := spec.ContainerEdits.DeviceNodes[i].Minor, int64(unix.Minor(stat.Rdev)); got != want || now == old {
		t.Errorf("the minor number is %d, want %d", got, want)
	}
}
