package inventory

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

func write(t *testing.T, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte("not a library"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func link(t *testing.T, target, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
}

func TestFindLibrary(t *testing.T) {
	triplet := map[string]string{"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu"}[runtime.GOARCH]
	if triplet == "" {
		t.Skipf("no folder is known for %s", runtime.GOARCH)
	}
	debian := "usr/lib/" + triplet
	for _, tc := range []struct {
		name string
		make func(t *testing.T, root string)
		want string // relative to the root, "" for not found
	}{
		{"nothing", func(*testing.T, string) {}, ""},
		{"Red Hat", func(t *testing.T, root string) { write(t, root+"/usr/lib64/libnvidia-ml.so.1") }, "usr/lib64/libnvidia-ml.so.1"},
		{"Debian", func(t *testing.T, root string) { write(t, root+"/"+debian+"/libnvidia-ml.so.1") }, debian + "/libnvidia-ml.so.1"},
		{"GKE", func(t *testing.T, root string) { write(t, root+"/usr/local/nvidia/lib64/libnvidia-ml.so.1") }, "usr/local/nvidia/lib64/libnvidia-ml.so.1"},
		{
			"relative link to the version",
			func(t *testing.T, root string) {
				write(t, root+"/"+debian+"/libnvidia-ml.so.580.95.05")
				link(t, "libnvidia-ml.so.580.95.05", root+"/"+debian+"/libnvidia-ml.so.1")
			},
			debian + "/libnvidia-ml.so.1",
		},
		{
			"absolute link means a path under the root",
			func(t *testing.T, root string) {
				write(t, root+"/opt/driver/libnvidia-ml.so.580.95.05")
				link(t, "/opt/driver/libnvidia-ml.so.580.95.05", root+"/"+debian+"/libnvidia-ml.so.1")
			},
			"opt/driver/libnvidia-ml.so.580.95.05",
		},
		{
			"broken link, the library is elsewhere",
			func(t *testing.T, root string) {
				link(t, "libnvidia-ml.so.1.0", root+"/usr/lib64/libnvidia-ml.so.1")
				write(t, root+"/lib64/libnvidia-ml.so.1")
			},
			"lib64/libnvidia-ml.so.1",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			root := t.TempDir()
			tc.make(t, root)
			got, err := FindLibrary("", root)
			if tc.want == "" {
				if !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), root) || !strings.Contains(err.Error(), "usr/lib64") {
					t.Errorf("got %q, %v, want an error that says where it looked", got, err)
				}
				return
			}
			if want := filepath.Join(root, tc.want); err != nil || got != want {
				t.Errorf("got %q, %v, want %q", got, err, want)
			}
		})
	}
}

func TestFindLibraryExplicit(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "my.so")
	if got, err := FindLibrary(path, root); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), path) {
		t.Errorf("got %q, %v, want an error that names the file", got, err)
	}
	write(t, path)
	if got, err := FindLibrary(path, "/elsewhere"); err != nil || got != path {
		t.Errorf("got %q, %v, want %q", got, err, path)
	}
}

func TestLibraryIsFoundOnceItIsInstalled(t *testing.T) {
	root := t.TempDir()
	lib := OpenLibrary("", root)
	if ret := lib.Init(); ret != nvml.ERROR_LIBRARY_NOT_FOUND {
		t.Fatalf("Init gave %v", ret)
	}
	n := NewNVML(Options{Library: lib, SysFS: sysFS()})
	if got := snapshot(t, n).Problem; !strings.Contains(got, "no NVIDIA driver was found") || !strings.Contains(got, root) {
		t.Errorf("problem is %q", got)
	}

	path := filepath.Join(root, "usr/lib64/libnvidia-ml.so.1")
	write(t, path)
	// The file is not a library, so it is found and does not load.
	if got := snapshot(t, n).Problem; !strings.Contains(got, path) || !strings.Contains(got, "may be corrupt") {
		t.Errorf("problem is %q, want one that names %s", got, path)
	}
	loadFake(lib)
	if got := snapshot(t, n).Problem; got != "" {
		t.Errorf("problem is %q once there is a library", got)
	}
}

// loadFake has a fake library loaded in place of the file that is found.
func loadFake(lib *Library) *fakeLibrary {
	fake := newFakeLibrary(plainGPU(uuid0, "00000000:07:00.0"))
	lib.Load = func(string) (nvml.Interface, error) { return fake, nil }
	return fake
}

func TestTheNVMLLibraryIsAnotherLibrary(t *testing.T) {
	libc, err := filepath.Glob("/lib*/*/libc.so.6")
	if err != nil || len(libc) == 0 {
		t.Skip("there is no C library to take for NVML")
	}
	n := NewNVML(Options{Library: OpenLibrary(libc[0], ""), SysFS: sysFS()})
	want := libc[0] + " is not NVIDIA's management library: specify the path of libnvidia-ml.so.1, or none to have it searched for"
	for range 2 { // The process goes on.
		if got := snapshot(t, n).Problem; got != want {
			t.Errorf("problem is %q, want %q", got, want)
		}
	}
}

// install puts the library of a version in place of the one that is there, as a package
// manager does.
func install(t *testing.T, root, version string) {
	t.Helper()
	folder := root + "/usr/lib64/"
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}
	write(t, folder+"libnvidia-ml.so."+version)
	link(t, "libnvidia-ml.so."+version, folder+"libnvidia-ml.so.1")
}

// loadModule sets the version of the loaded kernel module.
func loadModule(t *testing.T, root, version string) {
	t.Helper()
	if err := os.MkdirAll(root+"/sys/bus/pci/devices", 0o755); err != nil {
		t.Fatal(err)
	}
	write(t, root+"/sys/module/nvidia/version")
	if err := os.WriteFile(root+"/sys/module/nvidia/version", []byte(version+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestAnUpgradeThatWaitsForARebootIsOneClearProblem(t *testing.T) {
	root := t.TempDir()
	install(t, root, "550.54.15")
	loadModule(t, root, "550.54.15")
	lib := OpenLibrary("", root)
	fake := loadFake(lib)
	n := NewNVML(Options{Library: lib, SysFS: sysFS("0000:07:00.0")})
	before := snapshot(t, n)
	if before.Changing != "" || before.Halves.State() != DriverMatches || len(before.GPUs) != 1 {
		t.Fatalf("node is %+v", before)
	}

	install(t, root, "580.95.05")
	want := "the NVIDIA driver's libraries are version 580.95.05, but its loaded kernel module is 550.54.15: load the new module (or reboot the node)"
	// This process has the old library, which still works.
	if got := snapshot(t, n); got.Changing != want || got.Problem != "" || got.RestartNeeded || len(got.GPUs) != 1 {
		t.Errorf("node is %+v, want a working one that is changing", got)
	}
	// Another process does not.
	fake.initRet = nvml.ERROR_LIB_RM_VERSION_MISMATCH
	other := OpenLibrary("", root)
	other.Load = lib.Load
	if got := snapshot(t, NewNVML(Options{Library: other, SysFS: sysFS()})); got.Problem != want || got.RestartNeeded {
		t.Errorf("node is %+v, want the problem %q", got, want)
	}
}

func TestAProcessIsRestartedOnlyWhenTheNewDriverIsComplete(t *testing.T) {
	root := t.TempDir()
	install(t, root, "550.54.15")
	loadModule(t, root, "550.54.15")
	lib := OpenLibrary("", root)
	fake := loadFake(lib)
	n := NewNVML(Options{Library: lib, SysFS: sysFS("0000:07:00.0")})
	snapshot(t, n)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(n.Close())

	fake.initRet = nvml.ERROR_LIB_RM_VERSION_MISMATCH
	loadModule(t, root, "580.95.05")
	for _, step := range []struct {
		library string
		restart bool
		problem string
	}{
		{"550.54.15", false, "finish the installation of 580.95.05"},
		{"570.124.06", false, "finish the installation of 580.95.05"},
		{"580.95.05", true, "must be restarted"},
	} {
		install(t, root, step.library)
		got := snapshot(t, n)
		if got.RestartNeeded != step.restart || !strings.Contains(got.Problem, step.problem) {
			t.Errorf("with library %s: restart %v, problem %q; want %v and %q", step.library, got.RestartNeeded, got.Problem, step.restart, step.problem)
		}
		if len(got.GPUs) != 1 || got.Changing == "" {
			t.Errorf("with library %s the GPUs are %+v, changing %q; want those from before", step.library, got.GPUs, got.Changing)
		}
	}
}

// A driver container remounts its root, so the same path leads to other files.
func TestADriverContainerWasReplaced(t *testing.T) {
	run := t.TempDir()
	root := run + "/driver"
	install(t, root, "550.54.15")
	lib := OpenLibrary("", root)
	loadFake(lib)
	lib.Init()
	if lib.Replaced() {
		t.Error("replaced while nothing changed")
	}
	if err := os.Rename(root, run+"/old"); err != nil {
		t.Fatal(err)
	}
	if lib.Replaced() {
		t.Error("replaced while there is no driver")
	}
	install(t, root, "580.95.05")
	if got := Halves(lib).Library; got != "580.95.05" || !lib.Replaced() {
		t.Errorf("the library is of version %s, replaced %v; want the new one", got, lib.Replaced())
	}
}
