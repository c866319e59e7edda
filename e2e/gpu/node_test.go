package gpu

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/util/wait"

	"apportion.dev/apportion/e2e/internal/owngpu"
	"apportion.dev/apportion/pkg/gpu/nvmlcalls"
	"apportion.dev/apportion/pkg/node/mps"
	"apportion.dev/apportion/pkg/node/sharelib"
	"apportion.dev/apportion/pkg/try/container"
	"apportion.dev/apportion/pkg/try/host"
	"apportion.dev/apportion/pkg/try/standalone"
	"apportion.dev/apportion/pkg/util/child"
)

const mebibyte = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func program(name string) string { return filepath.Join(*programs, name) }

// machine is this one, with the GPU that is tested.
type machine struct {
	*owngpu.Machine
	// ctx ends at the question's deadline, and after Ctrl-C.
	ctx context.Context
	// dir has all files of the test, and only the test's processes see them.
	dir string
}

func openMachine(t *testing.T, deadline time.Duration) *machine {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	t.Cleanup(stop)
	ctx, cancel := context.WithTimeout(ctx, deadline)
	t.Cleanup(cancel)

	m := &machine{ctx: ctx, dir: os.Getenv(directoryVariable)}
	must(t, unix.Mount("tmpfs", m.dir, "tmpfs", 0, "mode=755"))
	// As in the chart, what apportion-mps mounts must reach the container runtime.
	must(t, unix.Mount("", m.dir, "", unix.MS_SHARED, ""))

	// Somebody may have begun to use the GPU, but NVML may also list the last test's processes for a moment.
	must(t, m.await(10*time.Second, func() (err error) {
		m.Machine, err = owngpu.Choose(ctx, *driverRoot, *gpuIndex, *busy)
		return err
	}))
	return m
}

// await tries until there is no error, and otherwise returns the last one.
func (m *machine) await(patience time.Duration, attempt func() error) (last error) {
	err := wait.PollUntilContextTimeout(m.ctx, 100*time.Millisecond, patience, true, func(context.Context) (bool, error) {
		last = attempt()
		return last == nil, nil
	})
	return errors.Join(last, err)
}

func (m *machine) needKernels(t *testing.T) {
	t.Helper()
	if *noKernels {
		t.Skip("no CUDA kernel executes over the test double")
	}
}

// needIdleGPU is for tests that measure time.
func (m *machine) needIdleGPU(t *testing.T) {
	t.Helper()
	m.needKernels(t)
	if *busy {
		t.Skip("with --busy, other programs may take the GPU's time")
	}
}

// needMemory returns the GPU's free memory.
func (m *machine) needMemory(t *testing.T, mib int) int {
	t.Helper()
	if m.GPU.UnifiedMemory {
		t.Skip("the GPU has no memory of its own")
	}
	free, err := m.Host.FreeBytes(m.ctx, m.GPU.UUID)
	must(t, err)
	if free < uint64(mib)*mebibyte {
		t.Skipf("less than %d MiB of the GPU's memory is free", mib)
	}
	return int(free / mebibyte)
}

// node has the programs that the chart runs on a node, with its defaults but without partitions.
type node struct {
	*machine
	api          *standalone.API
	plugin       *standalone.Plugin
	exporterPort int
}

func (m *machine) startNode(t *testing.T) *node {
	t.Helper()
	// The plugin needs the device nodes of nvidia-uvm, which the first CUDA program after a boot creates.
	if _, err := os.Stat("/dev/nvidia-uvm"); err != nil {
		_, err := container.Output(m.ctx, append(m.Host.LibraryPath(), "CUDA_VISIBLE_DEVICES="+m.GPU.UUID), program("probe"))
		must(t, err)
	}

	flags := []string{
		nvmlcalls.LogResults, "--no-partitions", "--mps-deployed", "--memory-library-path=" + program(sharelib.File),
		"--cdi-hook-path=" + program("nvidia-cdi-hook"), "--limit-hook-path=" + program("apportion-cdi-hook"),
	}
	for _, other := range host.Others(m.Facts, m.GPU) {
		flags = append(flags, "--exclude-devices="+other)
	}

	n := &node{machine: m, api: standalone.StartAPI()}
	t.Cleanup(n.api.Stop)
	var err error
	n.plugin, err = standalone.Start(m.ctx, standalone.Options{
		Program: program("apportion-kubelet-plugin"), DriverRoot: m.Host.Root, Flags: flags, API: n.api, Parent: m.dir, Volatile: m.dir,
	})
	must(t, err)
	t.Cleanup(func() {
		must(t, n.plugin.Kill())
		checkLog(t, n.plugin.LogPath())
	})

	free, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	must(t, free.Close())
	n.exporterPort = free.Addr().(*net.TCPAddr).Port
	n.startDaemon(t, "apportion-exporter", nvmlcalls.LogResults, "--node-name="+n.plugin.Node(), "--web.listen-address="+free.Addr().String())
	return n
}

func (n *node) logOf(name string) string { return filepath.Join(n.dir, name+".log") }

func (n *node) startDaemon(t *testing.T, name string, flags ...string) {
	t.Helper()
	cmd := exec.Command(program(name), append(flags,
		"--container-driver-root="+n.Host.Root, "--find-driver-root", "--kubelet-plugins-directory-path="+n.plugin.PluginsDir())...)
	cmd.Env = child.Environment()
	process, err := child.Start(cmd, n.logOf(name))
	must(t, err)

	t.Cleanup(func() {
		if err := process.Stop(os.Interrupt); err != nil {
			t.Error(err)
		}
		checkLog(t, n.logOf(name))
	})
}

func (n *node) startMPS(t *testing.T) {
	t.Helper()
	n.startDaemon(t, "apportion-mps", "--multi-user=true", "-v=2")
	client := mps.New(filepath.Join(n.plugin.PluginsDir(), standalone.DriverName, "mps", mps.SocketName))
	must(t, n.await(20*time.Second, func() error {
		_, err := client.List(n.ctx)
		return err
	}))
}

// readLog separates the results of NVML's functions from a program's other lines.
func readLog(t *testing.T, path string) (results []nvmlcalls.Result, lines []string) {
	t.Helper()
	log, err := os.ReadFile(path)
	must(t, err)
	for line := range strings.Lines(string(log)) {
		if result, found := nvmlcalls.ResultIn(line); found {
			results = append(results, result)
		} else {
			lines = append(lines, line)
		}
	}
	return results, lines
}

// harmless matches the functions of NVML that change nothing outside their process. The plugin sets
// memory limits only for the cgroups of the test.
var harmless = regexp.MustCompile(`^((Device|System|Gpm)?(Get|Is|Query)\w+|Init(WithFlags)?|Shutdown|EventSet(Create|Wait|Free)|RegisterEvents|` +
	`Gpm(Mig)?(Sample(Alloc|Free|Get)|MetricsGet)|SetMemoryLimits_v1)$`)

func setters(results []nvmlcalls.Result) []nvmlcalls.Result {
	return slices.DeleteFunc(slices.Clone(results), func(r nvmlcalls.Result) bool { return harmless.MatchString(r.Name) })
}

// checkLog fails the test if a program has called a setter of NVML.
func checkLog(t *testing.T, path string) {
	results, lines := readLog(t, path)
	for _, setter := range setters(results) {
		t.Errorf("%s of NVML was called, which may have changed the GPU", setter.Name)
	}
	if t.Failed() {
		fmt.Fprintf(t.Output(), "The end of %s:\n%s", path, strings.Join(lines[max(0, len(lines)-25):], ""))
	}
}

func TestASetterOfNVMLIsRecognized(t *testing.T) {
	for name, want := range map[string]int{
		"SetMigMode": 1, "SetComputeMode": 1, "DeviceSetPersistenceMode": 1, "GpmSetStreamingEnabled": 1, "ResetGpuLockedClocks": 1,
		"ClearEccErrorCounts": 1, "CreateGpuInstanceWithPlacement": 1, "Destroy": 1,
		"GetMigMode": 0, "DeviceGetCount": 0, "EventSetCreate": 0, "GpmSampleGet": 0, "SetMemoryLimits_v1": 0,
	} {
		if got := len(setters([]nvmlcalls.Result{{Name: name}})); got != want {
			t.Errorf("%s counts as %d setters, want %d", name, got, want)
		}
	}
}
