package image

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

// DriverName is the reference of the driver's image that BuildDriver makes and
// the chart's default values with the tag "dev" name.
const DriverName = driverRepository + ":dev"

const driverRepository = "apportion.dev/apportion"

// Options say how the driver is built.
type Options struct {
	// Arch is the processors' architecture in Go's words, amd64 or arm64; this machine's if
	// empty.
	Arch string
	// Version makes a release of it: the programs say the version, the image has it as its
	// tag, and nothing in them depends on where they were built. Empty for none.
	Version string
	// Tags are build tags.
	Tags []string
}

// foreign says whether the programs are for other processors than this machine's.
func (o Options) foreign() bool { return o.Arch != "" && o.Arch != runtime.GOARCH }

// program is one binary of the driver's image.
type program struct {
	name, pkg string
	// static links the C library in: the program runs on the host, whose C
	// library may be another one or none.
	static bool
	// library makes a C shared library of it, with the soname given.
	library string
}

// path is where the image has the program.
func (p program) path() string {
	if p.library != "" {
		return "/usr/lib/apportion/" + p.name
	}
	return "/usr/bin/" + p.name
}

// apportion-cdi-hook runs on the host as well, but opens the host's NVML and is
// therefore not static.
var driverPrograms = []program{
	{name: "apportion-kubelet-plugin", pkg: "./cmd/apportion-kubelet-plugin"},
	{name: "apportion-cdi-hook", pkg: "./cmd/apportion-cdi-hook"},
	{name: "apportion-mps", pkg: "./cmd/apportion-mps"},
	{name: "apportion-exporter", pkg: "./cmd/apportion-exporter"},
	{name: "apportion-webhook", pkg: "./cmd/apportion-webhook"},
	{name: "apportion-operator", pkg: "./cmd/apportion-operator"},
	{name: "apportion-provisioner", pkg: "./cmd/apportion-provisioner"},
	{name: "apportion", pkg: "./cmd/apportion"},
	fakeLibrary,
	{name: "nvidia-cdi-hook", pkg: "github.com/NVIDIA/nvidia-container-toolkit/cmd/nvidia-cdi-hook", static: true},
}

// fakeLibrary is NVML for fake GPUs, which "apportion fake create" gives to nodes.
var fakeLibrary = program{name: "libnvidia-ml.so", pkg: "./pkg/fake/libnvidia-ml", library: "libnvidia-ml.so.1"}

// nvmlLibraries are what libnvidia-ml.so.1 needs. The programs open it while
// they run, from the driver root of the host, and it finds these in the image.
var nvmlLibraries = []string{"libc.so.6", "libdl.so.2", "libm.so.6", "libpthread.so.0", "librt.so.1"}

// BuildDriver compiles the programs of the driver's image from the repository
// at repoRoot into the folder bin of outDir, which it makes if it is missing, and writes
// the image to apportion.tar there. The image is DriverName, or has the version as its tag.
// It reports each step on progress. It needs the Go tool and a C compiler; for another
// architecture a cross compiler, and apt-get for its C library.
func BuildDriver(ctx context.Context, repoRoot, outDir string, progress io.Writer, options Options) (tarPath string, err error) {
	spec := Spec{Env: []string{"PATH=/usr/bin"}}
	return buildDriver(ctx, repoRoot, outDir, progress, spec, options)
}

// BuildFakeDriver is BuildDriver with this machine's busybox and its applets added: the
// programs of a fake machine's driver are shell scripts.
func BuildFakeDriver(ctx context.Context, repoRoot, outDir string, progress io.Writer) (tarPath string, err error) {
	busybox, err := exec.LookPath("busybox")
	if err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	spec := Spec{Env: []string{"PATH=/usr/bin:" + busyboxFolder}, Uncompressed: true}
	if spec.Files, err = Busybox(ctx, busybox); err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	return buildDriver(ctx, repoRoot, outDir, progress, spec, Options{})
}

// buildDriver adds the driver to what the spec has, and writes the image.
func buildDriver(ctx context.Context, repoRoot, outDir string, progress io.Writer, spec Spec, options Options) (tarPath string, err error) {
	if _, ok := architectures[options.Arch]; !ok && options.Arch != "" {
		return "", fmt.Errorf("build the driver's image: architecture %q is unknown; known are amd64 and arm64", options.Arch)
	}
	outDir, err = filepath.Abs(outDir)
	if err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	bin := filepath.Join(outDir, "bin")
	if err := os.MkdirAll(bin, 0o755); err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	spec.Name = DriverName
	if options.Version != "" {
		spec.Name = driverRepository + ":" + options.Version
	}
	spec.Entrypoint = []string{"/usr/bin/apportion-kubelet-plugin"}
	if options.foreign() {
		report(progress, "downloading Debian's C library for %s", options.Arch)
		files, err := cLibrary(ctx, options.Arch, outDir)
		if err != nil {
			return "", fmt.Errorf("build the driver's image: %w", err)
		}
		spec.Arch, spec.Files = options.Arch, append(spec.Files, files...)
	} else {
		spec.Libraries, spec.ExtraLibraries = true, nvmlLibraries
	}
	for i, p := range driverPrograms {
		report(progress, "compiling %s (%d of %d)", p.name, i+1, len(driverPrograms))
		start := time.Now()
		output := filepath.Join(bin, p.name)
		if err := p.compile(ctx, repoRoot, output, options); err != nil {
			return "", fmt.Errorf("build the driver's image: %w", err)
		}
		report(progress, "compiled %s in %s", p.name, time.Since(start).Round(time.Second))
		spec.Files = append(spec.Files, File{Path: p.path(), Source: output, Mode: 0o755})
	}
	tarPath = filepath.Join(outDir, "apportion.tar")
	if err := Write(spec, tarPath); err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	report(progress, "wrote image %s to %s", spec.Name, tarPath)
	return tarPath, nil
}

// BuildFakeLibrary compiles NVML for fake GPUs from the repository at repoRoot.
func BuildFakeLibrary(ctx context.Context, repoRoot, output string) error {
	return fakeLibrary.compile(ctx, repoRoot, output, Options{})
}

// report writes a line of progress. That it cannot be written changes nothing.
func report(progress io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintf(progress, format+"\n", args...)
}

func (p program) compile(ctx context.Context, repoRoot, output string, options Options) error {
	// Half of amd64's padding between functions saves the plugin half a megabyte of memory.
	ldflags := "-s -w -funcalign=16"
	args := []string{"build", "-buildvcs=false"}
	if options.Version != "" {
		ldflags += " -X apportion.dev/apportion/cmd/internal/command.version=" + options.Version
	}
	// A cross build shares nothing with other builds here, so it may as well with a release.
	if options.Version != "" || options.foreign() {
		args = append(args, "-trimpath")
	}
	if p.static {
		ldflags += " -linkmode=external -extldflags=-static"
	}
	if p.library != "" {
		args = append(args, "-buildmode=c-shared")
		ldflags += " -extldflags=-Wl,-soname," + p.library
	}
	// gRPC's tracing pages use html/template, whose calls by name make the linker keep
	// every method of every type: the plugin then is half as large again.
	tags := append([]string{"grpcnotrace"}, options.Tags...)
	args = append(args, "-ldflags="+ldflags, "-o", output, "-tags="+strings.Join(tags, ","))
	cmd := exec.CommandContext(ctx, "go", append(args, p.pkg)...)
	cmd.Dir = repoRoot
	// NVML's symbols are undefined until it is loaded.
	cmd.Env = append(os.Environ(), "CGO_ENABLED=1", "CGO_LDFLAGS=-O2 -g -Wl,-z,lazy")
	if options.foreign() {
		cmd.Env = append(cmd.Env, "GOARCH="+options.Arch, "CC="+architectures[options.Arch].triplet+"-gcc")
	}
	// Shown only after a failure: NVML's header alone fills pages with warnings.
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("compile %s (in %s: %s): %w\n%s", p.name, repoRoot, cmd, err, said.Bytes())
	}
	return nil
}

// FindRepository finds the root of the repository around the current folder.
func FindRepository() (string, error) {
	start, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for dir := start; dir != "/"; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "e2e", "kube", "main.go")); err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("the repository to build from is not around %s: go there, or name it", start)
}
