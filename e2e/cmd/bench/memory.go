package main

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"apportion.dev/apportion/internal/try/standalone"
	"apportion.dev/apportion/internal/util/child"
)

// stubSource is an NVML with 8 H100 in C, so that nothing but the programs themselves
// counts as their memory.
//
//go:embed nvmlstub/nvml.c
var stubSource string

// settling is how long a program runs before its memory is read: the first readings of
// the hardware are then over, and the controller of ResourceSlices has looked at what it
// published, as it does after a minute.
const settling = 75 * time.Second

// memory prints the resident memory of the programs of a node with 8 H100. programs is
// the folder that they are in.
func memory(ctx context.Context, programs, dir string) (err error) {
	work, err := os.MkdirTemp(dir, "memory-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	library, err := buildStub(ctx, work)
	if err != nil {
		return err
	}
	for _, name := range []string{"apportion-kubelet-plugin", "apportion-exporter", "apportion-mps"} {
		if err := unpack(filepath.Join(programs, name), filepath.Join(work, name)); err != nil {
			return err
		}
	}
	const processors = "GOMAXPROCS=2" // As in the chart.
	p, err := standalone.Start(ctx, standalone.Options{Program: filepath.Join(work, "apportion-kubelet-plugin"), Parent: work, Library: library, Environment: []string{processors}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Stop()) }()
	const wanted = 8 * (1 + 25) // Each GPU, and the places of its seven profiles.
	if devices := len(p.Devices()); devices != wanted {
		return fmt.Errorf("the plugin published %d devices of 8 H100, want %d", devices, wanted)
	}
	folders := []string{"--driver-name=" + standalone.DriverName, "--kubelet-plugins-directory-path=" + p.PluginsDir(), "--container-driver-root=" + work}
	const address = "127.0.0.1:19400"
	start := func(name string, arguments ...string) (*child.Process, error) {
		command := exec.CommandContext(ctx, filepath.Join(work, name), append(arguments, folders...)...)
		command.Env = append(os.Environ(), processors)
		return child.Start(command, filepath.Join(work, name+".log"))
	}
	exporter, err := start("apportion-exporter", "--nvml-library="+library, "--web.listen-address="+address)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, exporter.Stop(os.Interrupt)) }()
	mps, err := start("apportion-mps")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, mps.Stop(os.Interrupt)) }()
	select {
	case <-time.After(settling):
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := scrape(ctx, "http://"+address+"/metrics"); err != nil {
		return err
	}
	fmt.Printf("\nresident memory after %s with 8 H100 of a C library (%d devices published):\n", settling, len(p.Devices()))
	for _, program := range []struct {
		name string
		pid  int
	}{{"apportion-kubelet-plugin", p.PID()}, {"apportion-exporter", exporter.PID()}, {"apportion-mps", mps.PID()}} {
		all, anonymous, err := resident(program.pid)
		if err != nil {
			return fmt.Errorf("%s: %w", program.name, err)
		}
		fmt.Printf("%-26s %5.1f MB, of it %5.1f MB its own and %5.1f MB mapped files\n", program.name, all, anonymous, all-anonymous)
	}
	return nil
}

// unpack copies a program in small writes, as a container's runtime unpacks an image's
// layer: the kernel maps more of a file than is touched if it was written in one piece.
func unpack(from, to string) (err error) {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(struct{ io.Writer }{out}, struct{ io.Reader }{in})
	return errors.Join(err, out.Close())
}

// buildStub compiles the stub with every other function of NVML's header answering
// NVML_ERROR_NOT_SUPPORTED, and returns the library's path.
func buildStub(ctx context.Context, dir string) (string, error) {
	module, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/NVIDIA/go-nvml").Output()
	if err != nil {
		return "", fmt.Errorf("find NVML's header: %w", err)
	}
	headers := filepath.Join(strings.TrimSpace(string(module)), "pkg", "nvml")
	header, err := os.ReadFile(filepath.Join(headers, "nvml.h"))
	if err != nil {
		return "", err
	}
	function := regexp.MustCompile(`\b(nvml[A-Z]\w*) ?\(`)
	// The stub's driver has no memory limits, which the plugin would try on this machine.
	done := map[string]bool{"nvmlDeviceSetMemoryLimits_v1": true, "nvmlDeviceGetMemoryLimits_v1": true}
	for _, match := range function.FindAllStringSubmatch(stubSource, -1) {
		done[match[1]] = true
	}
	var rest strings.Builder
	for line := range strings.Lines(string(header)) {
		match := function.FindStringSubmatch(line)
		if match != nil && strings.Contains(line, "DECLDIR") && !done[match[1]] {
			done[match[1]] = true
			fmt.Fprintf(&rest, "int %s(void) { return 3; }\n", match[1])
		}
	}
	stub, others, library := filepath.Join(dir, "nvml.c"), filepath.Join(dir, "rest.c"), filepath.Join(dir, "libnvidia-ml.so.1")
	if err := errors.Join(os.WriteFile(stub, []byte(stubSource), 0o600), os.WriteFile(others, []byte(rest.String()), 0o600)); err != nil {
		return "", err
	}
	output, err := exec.CommandContext(ctx, "gcc", "-shared", "-fPIC", "-w", "-Wl,-soname,libnvidia-ml.so.1", "-I"+headers, "-o", library, stub, others).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("compile the stub of NVML: %w\n%s", err, output)
	}
	return library, nil
}

// scrape reads an exporter's metrics once.
func scrape(ctx context.Context, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	temperatures := 0
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "DCGM_FI_DEV_GPU_TEMP{") {
			temperatures++
		}
	}
	if err := response.Body.Close(); err != nil {
		return err
	}
	if temperatures != 8 {
		return fmt.Errorf("the exporter gives %d temperatures, want those of 8 GPUs", temperatures)
	}
	return nil
}

// resident is a process's resident memory in MB (10^6 bytes): all, and what is backed
// by no file.
func resident(pid int) (all, anonymous float64, err error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return 0, 0, err
	}
	maps, err := process.ProcSMapsRollup()
	return float64(maps.Rss) / 1e6, float64(maps.Anonymous) / 1e6, err
}
