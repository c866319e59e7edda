package cdi

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

func skipWithoutMknod(t *testing.T) {
	t.Helper()
	if err := unix.Mknod(filepath.Join(t.TempDir(), "node"), unix.S_IFCHR, int(unix.Mkdev(4000, 0))); err != nil {
		t.Skipf("cannot create device nodes: %v", err)
	}
}

func (f *fixture) setUVM(t *testing.T, uvm fakeroot.UVM) {
	t.Helper()
	if err := f.machine.SetUVM(uvm); err != nil {
		t.Fatal(err)
	}
}

// wantUVM checks that the next spec has both nodes of nvidia-uvm, usable by all users.
func (f *fixture) wantUVM(t *testing.T, major int64) {
	t.Helper()
	spec, _ := f.write(t, f.gpus[0])
	minors := map[string]int64{"/dev/nvidia-uvm": 0, "/dev/nvidia-uvm-tools": 1}
	for _, n := range spec.ContainerEdits.DeviceNodes {
		if minor, ok := minors[n.Path]; ok {
			delete(minors, n.Path)
			if n.Major != major || n.Minor != minor || n.FileMode.Perm() != 0o666 {
				t.Errorf("%s is %d:%d with mode %v, want %d:%d for all users", n.Path, n.Major, n.Minor, n.FileMode, major, minor)
			}
		}
	}
	if len(minors) > 0 {
		t.Errorf("the container lacks %v", minors)
	}
}

func TestClaimsArePreparedAfterABootWithoutUVM(t *testing.T) {
	skipWithoutMknod(t)
	for _, layout := range []fakeroot.Layout{"host", "gpu-operator", "gke", "bottlerocket", "talos", "ld-cache"} {
		for _, uvm := range []fakeroot.UVM{fakeroot.UVMUnloaded, fakeroot.UVMNoNodes} {
			t.Run(string(layout)+"/"+string(uvm), func(t *testing.T) {
				f := searchingFixture(t, layout)
				f.setUVM(t, uvm)
				f.wantUVM(t, 4000)
			})
		}
	}
}

func TestClaimsThatComeTogetherAllGetUVM(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.setUVM(t, fakeroot.UVMUnloaded)
	var all sync.WaitGroup
	for range 4 {
		w := f.newWriter(t, f.machine.NVML())
		all.Go(func() {
			if err := w.Probe(t.Context(), f.gpus[0]); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	f.wantUVM(t, 4000)
}

// rmmod leaves the nodes, and the next modprobe may get another major number.
func TestNodesOfAnEarlierUVMAreReplaced(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.settle(t)
	f.putFile(t, "proc/devices", "Character devices:\n4001 nvidia-uvm\n")
	f.wantUVM(t, 4001)
	f.settle(t)
	f.putFile(t, "proc/devices", "Character devices:\n4001 other\n")
	f.wantUVM(t, 4000)
}

// settle renders specs until the writer keeps what it found.
func (f *fixture) settle(t *testing.T) {
	t.Helper()
	for f.known.Load() == nil || !f.known.Load().folders.unchanged() {
		f.write(t, f.gpus[0])
	}
}

func (f *fixture) putFile(t *testing.T, name, content string) {
	t.Helper()
	path := filepath.Join(f.machine.DriverRoot(), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	must(t, os.RemoveAll(path)) // Only root can overwrite the read-only files in proc.
	if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path, 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestTheNodesModprobeLoadsUVMWhereTheDriversProgramCannot(t *testing.T) {
	skipWithoutMknod(t)
	f := searchingFixture(t, fakeroot.LayoutGKE)
	f.setUVM(t, fakeroot.UVMBroken)
	f.putFile(t, "sbin/modprobe", `#!/bin/sh
[ "$*" = nvidia-uvm ] && echo '4002 nvidia-uvm' >"${0%/*}/../proc/devices"`)
	f.wantUVM(t, 4002)
}

func TestTheErrorSaysWhyUVMCannotBeLoaded(t *testing.T) {
	f := newFixture(t)
	want := func(texts ...string) {
		t.Helper()
		err := f.Probe(t.Context(), f.gpus[0])
		for _, text := range append(texts, "nvidia-uvm is not loaded and cannot be loaded", "run modprobe nvidia-uvm on the host") {
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("error is %v, want %q in it", err, text)
			}
		}
	}
	f.write(t, f.gpus[0])
	f.setUVM(t, fakeroot.UVMBroken)
	want("nvidia-modprobe: exit status 1")
	f.putFile(t, "sbin/modprobe", "#!/bin/sh\necho Key was rejected by service; exit 1")
	want("Key was rejected by service")
	// A rule "install nvidia-uvm /bin/true" in modprobe.d.
	f.putFile(t, "sbin/modprobe", "#!/bin/sh\n")
	want("modprobe: it succeeded without loading the module")
	if err := (fakeroot.Root{Dir: f.machine.DriverRoot()}).Remove([]string{"sbin/modprobe", "usr/bin/nvidia-modprobe"}); err != nil {
		t.Fatal(err)
	}
	want("neither nvidia-modprobe nor modprobe", f.machine.DriverRoot())
	f.setUVM(t, fakeroot.UVMLoaded)
	f.write(t, f.gpus[0])
}

func TestAMissingToolsNodeIsCreatedAndTheOtherNodeStays(t *testing.T) {
	skipWithoutMknod(t)
	f := newFixture(t)
	f.putFile(t, "proc/devices", "Character devices:\n4001 nvidia-uvm\n")
	f.wantUVM(t, 4001)
	node := filepath.Join(f.machine.DriverRoot(), "dev/nvidia-uvm")
	before, err := os.Stat(node)
	must(t, err)

	must(t, os.Remove(node+"-tools"))
	f.wantUVM(t, 4001)
	if after, err := os.Stat(node); err != nil || !os.SameFile(before, after) {
		t.Errorf("the intact node was replaced: %v", err)
	}
}

func TestOnlyACharacterDeviceOrALinkCountsAsANode(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink("/elsewhere", link))

	if !isNodeOf(link, 4000) || isNodeOf(t.TempDir(), 0) {
		t.Error("want the administrator's link, but no directory")
	}
}

func TestADirectoryInPlaceOfANodeStopsContainersOnlyIfAllNeedTheNode(t *testing.T) {
	for name, fatal := range map[string]bool{"dev/nvidia-uvm": true, "dev/nvidia-uvm-tools": false} {
		f := newFixture(t)
		must(t, os.Remove(filepath.Join(f.machine.DriverRoot(), name)))
		f.putFile(t, name+"/child", "")

		_, err := f.Render(t.Context(), []Device{{Name: "a", GPU: f.gpus[0]}}, "")
		if (err != nil) != fatal || fatal && !strings.Contains(err.Error(), "create the device node") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestNoNodesAreCreatedWithTheNumbersOfAnotherRoot(t *testing.T) {
	i := &installation{options: newFixture(t).options, devRoot: t.TempDir()}

	if uvm, err := i.setUpUVM(t.Context()); err != nil || uvm.devices != "" || !uvm.unchanged() {
		t.Errorf("got %+v, %v", uvm, err)
	}
}
