package cdi

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/fake/fakeroot"
)

// The links are those of the trigger in the postinst of Debian's package nvidia-alternative.
func TestContainersGetTheFilesBehindDebiansAlternatives(t *testing.T) {
	f := searchingFixture(t, fakeroot.LayoutHost)
	files := map[string]string{
		"/usr/bin/nvidia-smi":           "/usr/lib/nvidia/current/nvidia-smi",
		"/usr/bin/nvidia-debugdump":     "/usr/lib/nvidia/current/nvidia-debugdump",
		"/usr/share/nvidia/nvoptix.bin": "/usr/lib/x86_64-linux-gnu/nvidia/current/nvoptix.bin",
	}
	for path, file := range files {
		f.putFile(t, file, "ELF")
		alternative := "/etc/alternatives/nvidia--" + filepath.Base(path)
		for link, target := range map[string]string{path: alternative, alternative: file} {
			link = f.machine.DriverRoot() + link
			if err := errors.Join(os.RemoveAll(link), os.MkdirAll(filepath.Dir(link), 0o755), os.Symlink(target, link)); err != nil {
				t.Fatal(err)
			}
		}
	}
	spec, _ := f.write(t, f.gpus[0])
	for _, m := range spec.ContainerEdits.Mounts {
		if files[m.ContainerPath] == m.HostPath {
			delete(files, m.ContainerPath)
		}
	}
	if len(files) > 0 {
		t.Errorf("containers lack %v", files)
	}
}

func TestAProgramIsInTheUsualPathOnceWhereverThePluginsPathHasIt(t *testing.T) {
	for dir, want := range map[string]string{"/usr/local/nvidia/bin": "/usr/bin/nvidia-smi", "/usr/local/bin": "/usr/local/bin/nvidia-smi"} {
		t.Setenv("PATH", dir+":/usr/bin:/bin")
		f := searchingFixture(t, fakeroot.LayoutHost)
		if err := os.Remove(f.machine.DriverRoot() + "/usr/bin/nvidia-smi"); err != nil {
			t.Fatal(err)
		}
		f.putFile(t, dir+"/nvidia-smi", "ELF")
		if err := os.Chmod(f.machine.DriverRoot()+dir+"/nvidia-smi", 0o755); err != nil {
			t.Fatal(err)
		}

		spec, _ := f.write(t, f.gpus[0])
		var got []string
		for _, m := range spec.ContainerEdits.Mounts {
			if filepath.Base(m.ContainerPath) == "nvidia-smi" && !strings.HasPrefix(m.ContainerPath, "/usr/local/nvidia") {
				got = append(got, m.ContainerPath)
			}
		}
		if !slices.Equal(got, []string{want}) {
			t.Errorf("with the program in %s, containers find %q, want %s", dir, got, want)
		}
	}
}
