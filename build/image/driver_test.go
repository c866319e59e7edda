package image

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/build/internal/standin"
)

// buildWithStandIns returns the repository that was built, and the image.
func buildWithStandIns(t *testing.T, options Options) (repo, tarPath string) {
	t.Helper()
	standin.Tools(t)
	repo = standin.Repository(t)
	writeFile(t, filepath.Join(repo, "LICENSE"), "the license", 0o644)
	tarPath, err := BuildDriver(t.Context(), repo, filepath.Join(t.TempDir(), "not", "there", "yet"), io.Discard, options)
	if err != nil {
		t.Fatal(err)
	}
	return repo, tarPath
}

func readText(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestProgramsAreCompiledInThreeCallsWithTheMakefilesSettings(t *testing.T) {
	repo, tarPath := buildWithStandIns(t, Options{Version: "1.2.3", Tags: []string{"one", "two"}})
	readImage(t, tarPath, "apportion.dev/apportion:1.2.3")
	rest := "-X apportion.dev/apportion/cmd/internal/command.version=1.2.3 -o " + filepath.Dir(tarPath) + "/bin/"
	want := "build -buildvcs=false -trimpath -ldflags=-s -w " + rest + " -tags=grpcnotrace,one,two ./cmd/apportion-kubelet-plugin ./cmd/apportion-cdi-hook " +
		"./cmd/apportion-mps-hook ./cmd/apportion-mps ./cmd/apportion-exporter ./cmd/apportion-imex ./cmd/apportion-webhook ./cmd/apportion-operator ./cmd/apportion-provisioner ./cmd/apportion\n" +
		"build -buildvcs=false -trimpath -ldflags=-s -w -linkmode=external -extldflags=-static " + rest + " -tags=grpcnotrace,one,two github.com/NVIDIA/nvidia-container-toolkit/cmd/nvidia-cdi-hook\n" +
		"build -buildvcs=false -trimpath -buildmode=c-shared -ldflags=-s -w -extldflags=-Wl,-soname,libnvidia-ml.so.1 " + rest + "libnvidia-ml.so -tags=grpcnotrace,one,two ./pkg/fake/libnvidia-ml\n"
	if diff := cmp.Diff(want, readText(t, repo, "calls")); diff != "" {
		t.Errorf("calls of go (-want +got):\n%s", diff)
	}
	settings := "/ CC= 1"
	for _, variable := range []string{"CGO_CFLAGS", "CGO_LDFLAGS"} {
		_, after, _ := strings.Cut(readText(t, "../../Makefile"), "export "+variable+" ?=")
		value, _, _ := strings.Cut(after, "\n")
		settings += value
	}
	if diff := cmp.Diff(strings.Repeat(settings+"\n", 3), readText(t, repo, "settings")); diff != "" {
		t.Errorf("settings (-want +got):\n%s", diff)
	}
}

func TestTheImageOfEachArchitectureHasItsProgramsAndSystem(t *testing.T) {
	for _, c := range []struct{ arch, triplet, loader string }{
		{"amd64", "x86_64-linux-gnu", "/lib64/ld-linux-x86-64.so.2"},
		{"arm64", "aarch64-linux-gnu", "/lib/ld-linux-aarch64.so.1"},
	} {
		t.Run(c.arch, func(t *testing.T) {
			repo, tarPath := buildWithStandIns(t, Options{Arch: c.arch})
			if cross := strings.Count(readText(t, repo, "settings"), "/"+c.arch+" CC="+c.triplet+"-gcc "); c.arch != runtime.GOARCH && cross != 3 {
				t.Errorf("%d of 3 calls have the cross compiler", cross)
			}
			img := readImage(t, tarPath, DriverName)
			found, _ := readContents(t, img)
			want := map[string]string{
				"/lib/" + c.triplet + "/libc.so.6":        "libc for " + c.arch,
				c.loader:                                  "loader for " + c.arch,
				"/bin/busybox":                            "busybox for " + c.arch,
				"/etc/ssl/certs/ca-certificates.crt":      "first\nsecond\n",
				"/etc/os-release":                         "ID=debian",
				"/var/lib/dpkg/status.d/libc6":            " of two lines\nStatus: install ok installed\n",
				"/usr/share/doc/busybox-static/copyright": "license of busybox-static",
				"/usr/share/doc/apportion/LICENSE":        "the license",
				"/usr/lib/apportion/libnvidia-ml.so":      "\nlibnvidia-ml for ",
			}
			for _, name := range []string{"apportion-kubelet-plugin", "apportion-cdi-hook", "apportion-mps-hook", "apportion-mps", "apportion-imex", "apportion-exporter", "apportion-webhook", "apportion-operator", "apportion-provisioner", "apportion", "nvidia-cdi-hook"} {
				want["/usr/bin/"+name] = "\n" + name + " for "
				if mode := found["/usr/bin/"+name].Mode; mode != 0o755 {
					t.Errorf("%s has the mode %o", name, mode)
				}
			}
			want["/usr/lib/apportion/libapportion-share.so"] = "memory library by " + c.triplet + "-gcc"
			if c.arch == runtime.GOARCH {
				want["/usr/lib/apportion/libapportion-share.so"] = "memory library by gcc"
			}
			for path, part := range want {
				if !strings.Contains(found[path].Content, part) {
					t.Errorf("%s is %q, want it to have %q", path, found[path].Content, part)
				}
			}
			for _, applet := range []string{"sh", "cat", "chmod", "mkdir", "mkfifo", "mv", "rm"} {
				if found["/bin/"+applet].Link != "/bin/busybox" {
					t.Errorf("the fake driver's scripts lack %s", applet)
				}
			}
			config, err := img.ConfigFile()
			if err != nil || config.Architecture != c.arch || !cmp.Equal(config.Config.Entrypoint, []string{"/usr/bin/apportion-kubelet-plugin"}) {
				t.Errorf("config %+v, %v", config, err)
			}
		})
	}
}

func TestTheSBOMListsPackagesAndModules(t *testing.T) {
	_, tarPath := buildWithStandIns(t, Options{Arch: "arm64", Version: "1.2.3"})
	found, _ := readContents(t, readImage(t, tarPath, "apportion.dev/apportion:1.2.3"))
	text := readText(t, filepath.Dir(tarPath), "apportion.cdx.json")
	if found["/usr/share/sbom/apportion.cdx.json"].Content != text {
		t.Error("the image has another SBOM than the one beside it")
	}
	var sbom struct {
		Components []struct{ Name, Version, PURL string }
	}
	if err := json.Unmarshal([]byte(text), &sbom); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, c := range sbom.Components {
		got = append(got, c.Name+" "+c.Version+" "+c.PURL)
	}
	want := []string{
		"debian 12 ",
		"base-files 12.4 pkg:deb/debian/base-files@12.4?arch=arm64&distro=debian-12",
		"busybox-static 1:1.35.0-4+b1 pkg:deb/debian/busybox-static@1%3A1.35.0-4%2Bb1?arch=arm64&distro=debian-12&upstream=busybox",
		"ca-certificates 20230311 pkg:deb/debian/ca-certificates@20230311?arch=arm64&distro=debian-12",
		"libc6 2.36-9+deb12u1 pkg:deb/debian/libc6@2.36-9%2Bdeb12u1?arch=arm64&distro=debian-12&upstream=glibc",
		"example.com/library v1.2.3+incompatible pkg:golang/example.com/library@v1.2.3%2Bincompatible",
		"example.com/program 1.2.3 pkg:golang/example.com/program@1.2.3",
		"stdlib 1.27.1 pkg:golang/stdlib@1.27.1",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("components (-want +got):\n%s", diff)
	}
}

func TestAnUnknownArchitectureIsRefused(t *testing.T) {
	_, err := BuildDriver(t.Context(), t.TempDir(), t.TempDir(), &bytes.Buffer{}, Options{Arch: "aarch64"})
	if want := `architecture "aarch64" is unknown; valid values are amd64 and arm64`; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want one with %q", err, want)
	}
}

// TestBuildFakeDriverHasAShell: the programs of a fake machine's driver begin with
// "#!/bin/sh" and run mkfifo, mv, rm, mkdir, chmod and cat.
func TestBuildFakeDriverHasAShell(t *testing.T) {
	standin.Tools(t)
	busybox := filepath.Join(t.TempDir(), "busybox")
	script := "#!/bin/sh\n[ \"$1\" = --list ] && printf 'busybox\\nsh\\nmkfifo\\n'\n"
	if err := os.WriteFile(busybox, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", filepath.Dir(busybox)+":"+os.Getenv("PATH"))
	tarPath, err := BuildFakeDriver(t.Context(), standin.Repository(t), t.TempDir(), &bytes.Buffer{})
	if err != nil {
		t.Fatal(err)
	}
	img := readImage(t, tarPath, DriverName)
	found, _ := readContents(t, img)
	got := map[string]seen{}
	for path, what := range found {
		if strings.HasPrefix(path, "/bin/") {
			got[path] = what
		}
	}
	want := map[string]seen{
		"/bin/busybox": {Type: tar.TypeReg, Mode: 0o755, Content: script},
		"/bin/sh":      {Type: tar.TypeSymlink, Mode: 0o777, Link: "/bin/busybox"},
		"/bin/mkfifo":  {Type: tar.TypeSymlink, Mode: 0o777, Link: "/bin/busybox"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("/bin (-want +got):\n%s", diff)
	}
	if got := found["/usr/bin/apportion-mps"].Content; !strings.HasSuffix(got, "\napportion-mps for /\n") {
		t.Errorf("/usr/bin/apportion-mps: %q", got)
	}
	if got := found["/usr/lib/apportion/libapportion-share.so"].Content; got != "memory library by gcc\n" {
		t.Errorf("the memory library is %q", got)
	}
	config, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff([]string{"PATH=/usr/bin:/bin"}, config.Config.Env); diff != "" {
		t.Errorf("environment (-want +got):\n%s", diff)
	}
}

func TestBuildFakeDriverWithoutBusybox(t *testing.T) {
	t.Setenv("PATH", "/nonexistent")
	_, err := BuildFakeDriver(t.Context(), t.TempDir(), t.TempDir(), &bytes.Buffer{})
	if err == nil || !strings.Contains(err.Error(), `"busybox": executable file not found`) {
		t.Errorf("error %v", err)
	}
}

func TestBuildDriverShowsWhatTheCompilerSaid(t *testing.T) {
	standin.Tools(t)
	standin.Script(t, "go", "echo main.go:1: undefined: x >&2; exit 1")
	out := t.TempDir()
	_, err := BuildDriver(t.Context(), t.TempDir(), out, &bytes.Buffer{}, Options{})
	if err == nil || !strings.Contains(err.Error(), "compile the driver's programs") || !strings.Contains(err.Error(), "main.go:1: undefined: x") {
		t.Errorf("error %v", err)
	}
	if _, err := os.Stat(filepath.Join(out, "apportion.tar")); !os.IsNotExist(err) {
		t.Errorf("there is an image after a failed build: %v", err)
	}
}

func TestTheDockerfileGivesTheSameImage(t *testing.T) {
	repo, tarPath := buildWithStandIns(t, Options{})
	config, err := readImage(t, tarPath, DriverName).ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	settings := fmt.Sprintf("ENV %s\nENTRYPOINT %q\n", strings.Join(config.Config.Env, " "), config.Config.Entrypoint)
	if !strings.HasSuffix(readText(t, "../../Dockerfile"), settings) {
		t.Errorf("the Dockerfile must end with\n%s", settings)
	}

	layer := func(base string) string {
		path, err := BuildLayer(t.Context(), repo, t.TempDir(), base, io.Discard, Options{})
		if err != nil {
			t.Fatal(err)
		}
		return readText(t, path)
	}
	if fmt.Sprintf("%x", sha256.Sum256([]byte(layer(Scratch)))) != config.RootFS.DiffIDs[0].Hex {
		t.Error("the layer differs from that of make image")
	}
	if other := layer("example.com/base"); strings.Contains(other, "libc.so") || strings.Contains(other, "etc/passwd") || !strings.Contains(other, "usr/bin/apportion-mps") {
		t.Error("another base must get the programs, and keep its system")
	}
	if !strings.Contains(layer("example.com/base"), "usr/lib/apportion/libapportion-share.so") {
		t.Error("another base must get the memory library")
	}
}
