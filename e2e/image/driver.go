package image

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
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
	// Version makes a release of it: the programs say the version, and the image has it as
	// its tag. Empty for none.
	Version string
	// Tags are build tags.
	Tags []string
}

// foreign says whether the programs are for other processors than this machine's.
func (o Options) foreign() bool { return o.Arch != "" && o.Arch != runtime.GOARCH }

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
	programs, err := compileDriver(ctx, repoRoot, bin, progress, options)
	if err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	spec.Files = append(spec.Files, programs...)
	tarPath = filepath.Join(outDir, "apportion.tar")
	if err := Write(spec, tarPath); err != nil {
		return "", fmt.Errorf("build the driver's image: %w", err)
	}
	report(progress, "wrote image %s to %s", spec.Name, tarPath)
	return tarPath, nil
}

// BuildFakeLibrary compiles NVML for fake GPUs from the repository at repoRoot.
func BuildFakeLibrary(ctx context.Context, repoRoot, output string) error {
	return fakeLibrary.run(ctx, repoRoot, output, Options{})
}

// report writes a line of progress. That it cannot be written changes nothing.
func report(progress io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintf(progress, format+"\n", args...)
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
