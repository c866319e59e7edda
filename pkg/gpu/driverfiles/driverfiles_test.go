package driverfiles

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// put creates files below a root, written as "path", "path=content" or "path -> target".
func put(t *testing.T, root string, files ...string) {
	t.Helper()
	for _, file := range files {
		name, target, link := strings.Cut(file, " -> ")
		name, content, _ := strings.Cut(name, "=")
		path := filepath.Join(root, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		if link {
			must(t, os.Symlink(target, path))
		} else {
			must(t, os.WriteFile(path, []byte(content), 0o755))
		}
	}
}

func driverIn(dir, version string) []string {
	return []string{dir + "/libnvidia-ml.so." + version + "=ELF", dir + "/libnvidia-ml.so.1 -> libnvidia-ml.so." + version}
}

func TestTheDriverRootIsFoundBelowTheNodesRoot(t *testing.T) {
	both := slices.Concat(driverIn("usr/lib64", "570.1"), driverIn("run/nvidia/driver/usr/lib64", "580.1"))
	for _, test := range []struct {
		name          string
		files         []string
		root, version string
	}{
		{"GKE with Ubuntu", driverIn("opt/nvidia/lib64", "580.1"), "/opt/nvidia", "580.1"},
		{"other software in /opt/nvidia", append(driverIn("usr/lib64", "580.1"), "opt/nvidia/lib64/libnsight.so"), "/", "580.1"},
		{"a file in place of a root", append(driverIn("usr/lib64", "580.1"), "run/nvidia"), "/", "580.1"},
		{"a loop of links in place of a root", append(driverIn("usr/lib64", "580.1"), "run/nvidia -> nvidia"), "/", "580.1"},
		{"a root behind an absolute link", append(driverIn("var/run/nvidia/driver/usr/lib64", "580.1"), "run -> /var/run"), "/var/run/nvidia/driver", "580.1"},
		{"a library behind an absolute link", []string{
			"run/nvidia/driver/usr/lib64/libnvidia-ml.so.1 -> /opt/libnvidia-ml.so.580.1", "run/nvidia/driver/opt/libnvidia-ml.so.580.1=ELF",
		}, "/run/nvidia/driver", "580.1"},
		{"two drivers and no module", both, "/run/nvidia/driver", "580.1"},
		{"two drivers and the host's module", append(both, "sys/module/nvidia/version=570.1\n"), "/", "570.1"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := Search{Dir: t.TempDir(), Auto: true}
			put(t, s.Dir, test.files...)
			found, err := s.Find()
			must(t, err)
			if root := s.OnHost(found.Root, "/"); root != test.root || found.Version() != test.version {
				t.Errorf("found %s in %s, want %s in %s", found.Version(), root, test.version, test.root)
			}
		})
	}
}

func TestWhatAVolumeMountLeftHidesNoFileOfTheDriver(t *testing.T) {
	for name, suffix := range map[string]string{"a directory": "/file", "an empty file": ""} {
		t.Run(name, func(t *testing.T) {
			s := Search{Dir: t.TempDir(), Auto: true}
			put(t, s.Dir, append(driverIn("usr/lib", "580.1"), "opt/bin/nvidia-smi=ELF")...)
			put(t, s.Dir, "usr/lib64/"+NVML+suffix, "run/nvidia/driver/usr/lib64/"+NVML+suffix, "usr/bin/nvidia-smi"+suffix)

			if found, err := s.Find(); err != nil || found != (Installation{s.Dir, s.Dir + "/usr/lib/" + NVML}) {
				t.Errorf("found %+v, %v", found, err)
			}
			if program, err := Program(s.Dir, "nvidia-smi"); err != nil || program != s.Dir+"/opt/bin/nvidia-smi" {
				t.Errorf("found %s, %v", program, err)
			}
		})
	}
}

func TestAGivenRootIsNotSearchedAndAFailureSaysWhereItLooked(t *testing.T) {
	dir := t.TempDir()
	if _, err := (Search{Dir: dir, Auto: true}).Find(); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "/run/nvidia/driver") {
		t.Errorf("without a driver: %v", err)
	}
	put(t, dir, driverIn("run/nvidia/driver/usr/lib64", "580.1")...)
	if _, err := (Search{Dir: dir}).Find(); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), "ld.so.cache") {
		t.Errorf("with a driver in another root: %v", err)
	}
}

func TestDeviceNodesAreTheMachinesWhereTheDriverRootHasNone(t *testing.T) {
	node, bare := t.TempDir(), t.TempDir()
	put(t, node, "dev/nvidiactl", "container/dev/nvidiactl")
	for _, test := range []struct{ dir, root, want string }{
		{node, node + "/container", node + "/container"}, {node, node + "/gke", node}, {bare, bare, "/"},
	} {
		if got := (Search{Dir: test.dir}).DevRoot(test.root); got != test.want {
			t.Errorf("device nodes of %s are looked for under %s, want %s", test.root, got, test.want)
		}
	}
}

func TestCachesThatLdconfigWritesAreRead(t *testing.T) {
	ldconfig, err := exec.LookPath("/sbin/ldconfig")
	if err != nil {
		t.Skip(err)
	}
	root := t.TempDir()
	must(t, fakeroot.Root{Dir: root}.Put(fakeroot.FilesOf(fakeroot.Machine{DriverVersion: "580.95.05", Layout: fakeroot.LayoutLDCache})))
	dir := filepath.Join(root, "opt/gpu-driver/lib")
	isNVML := func(name string) bool { return name == NVML }
	for _, format := range []string{"new", "compat"} {
		cache := filepath.Join(root, format)
		if output, err := exec.Command(ldconfig, "-X", "-i", "-c", format, "-C", cache, "-f", os.DevNull, dir).CombinedOutput(); err != nil {
			t.Fatalf("ldconfig: %v: %s", err, output)
		}
		data, err := os.ReadFile(cache)
		must(t, err)
		if got := parseCache(data, isNVML); !slices.Contains(got, dir) {
			t.Errorf("format %s lists NVML in %v, want %s", format, got, dir)
		}
	}
	// The fake's cache must be one that glibc reads.
	output, err := exec.Command(ldconfig, "-p", "-C", filepath.Join(root, "etc/ld.so.cache")).CombinedOutput()
	if err != nil || !strings.Contains(string(output), "=> /opt/gpu-driver/lib/libnvidia-ml.so.1") {
		t.Errorf("ldconfig -p: %v: %s", err, output)
	}
}

func FuzzParseCache(f *testing.F) {
	f.Add([]byte(cacheMagic))
	f.Add([]byte(cacheMagic + strings.Repeat("\xff", 28) + "\x03\x03\x00\x00" + strings.Repeat("\xff", 30)))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, dir := range parseCache(data, func(string) bool { return true }) {
			if !strings.HasPrefix(dir, "/") {
				t.Errorf("%q is not an absolute path", dir)
			}
		}
	})
}
