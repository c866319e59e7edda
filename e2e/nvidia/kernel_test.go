package nvidia

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/build/image"
)

// setup is what a test over the double needs.
type setup struct {
	// gpus is the number of H100s, at most eight.
	gpus int
	// short has the test run with -short too, and then only on the driver of trixie.
	short bool
	// cuda13 has the test run once more, with the libcuda of [cuda13Variable].
	cuda13 bool
	// upgrade provides [machine.other].
	upgrade bool
	// mps provides the programs for [machine.startPluginWithMPS].
	mps bool
	// deadline replaces [usualDeadline].
	deadline time.Duration
}

// machine is a host with a real NVIDIA driver over the double of its kernel module.
type machine struct {
	t *testing.T
	driver
	// other is a driver of another version.
	other driver
	gpus  int
}

// overDouble is [forEachDriver] with the double loaded, also into the test's own process. These
// tests run in parallel. A test that calls it in subtests should call t.Parallel too.
func overDouble(t *testing.T, needs setup, test func(*testing.T, *machine)) {
	t.Helper()
	if !needs.short {
		skipUnlessPossible(t)
	}
	skipUnlessMachineFits(t)
	if !isolated() {
		t.Parallel()
	}

	all := suites
	if needs.cuda13 {
		all = append(slices.Clone(suites), withCUDA13)
	}
	for _, s := range all {
		other := trixie
		if s == trixie {
			other = bookworm
		}

		switch {
		case testing.Short() && s != trixie:
		case !isolated():
			t.Run(s.String(), func(t *testing.T) {
				if s == withCUDA13 && os.Getenv(cuda13Variable) == "" {
					t.Skipf("set %s to a directory with the libcuda.so.1 of CUDA 13", cuda13Variable)
				}
				t.Parallel()
				buildDouble(t, s)
				if needs.upgrade {
					buildDouble(t, other)
				}
				programs := []string{"apportion", "apportion-kubelet-plugin", "apportion-exporter", "nvidia-cdi-hook", image.ShareLibrary}
				if needs.mps {
					programs = append(programs, "apportion-mps", "apportion-mps-hook", "apportion-cdi-hook")
				}
				for _, name := range programs {
					buildProgram(t, name)
				}
				runIsolated(t, s, cmp.Or(needs.deadline, usualDeadline), func(d driver) []string {
					return []string{"double/machine.sh", "boot", d.Root, d.doubleDir(), d.Version, fmt.Sprint(needs.gpus)}
				})
			})
		case s.String() == os.Getenv(suiteVariable):
			t.Run(s.String(), func(t *testing.T) {
				m := &machine{t: t, driver: driverIn(t, s, os.Getenv(rootVariable)), gpus: needs.gpus}
				if needs.upgrade {
					m.other = cachedDriver(t, other)
				}
				if s == withCUDA13 {
					m.installCUDA13()
				}
				test(t, m)
			})
		}
	}
}

// cuda13Variable may name a directory with the libraries of NVIDIA's package cuda-compat 13.
const cuda13Variable = "E2E_CUDA_13"

// installCUDA13 replaces the driver's libcuda. That of cuda-compat works with older kernel modules too.
func (m *machine) installCUDA13() {
	for _, name := range []string{"libcuda.so", "libnvidia-ptxjitcompiler.so"} {
		run(m.t, "cp", "--dereference", filepath.Join(os.Getenv(cuda13Variable), name+".1"), filepath.Join(m.LibraryDir, name+"."+m.Version))
	}
	if got := run(m.t, "chroot", m.Root, "/usr/bin/nvidia-smi"); !strings.Contains(got, "CUDA Version: 13.") {
		m.t.Fatalf("%s has no libcuda of CUDA 13:\n%s", cuda13Variable, got)
	}
}

// cachedDriver is the driver in the cache, which tests must not change.
func cachedDriver(t *testing.T, s suite) driver {
	return driverIn(t, s, filepath.Join(cacheOf(t, s), "root"))
}

// doubleDir has the double that was compiled for the driver.
func (d driver) doubleDir() string { return filepath.Join(os.Getenv(programsVariable), d.Version) }

func buildDouble(t *testing.T, s suite) {
	t.Helper()
	unpack(t, s)
	d := cachedDriver(t, s)
	cache := cacheOf(t, s)
	noError(t, os.MkdirAll(d.doubleDir(), 0o755))

	noError(t, once("double "+d.Version, func() error {
		cmd := exec.CommandContext(t.Context(), "flock", "--shared", cache+"/lock", "double/build.sh", cache+"/headers", d.Version, d.doubleDir())
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("compile the double: %w\n%s", err, output)
		}
		return nil
	}))
}

// What the double says of each GPU. NVML reads the load, the temperature and the power only with
// drivers after 535.
const (
	totalMiB    = 81559
	reservedMiB = 551
	busyPercent = 30
	celsius     = 41
	watts       = 70.5
)

// none stands for no GPU, or for no GPU instance. A fault of no GPU affects all calls.
const none = -1

func gpuUUID(gpu int) string { return fmt.Sprintf("GPU-d00b1e%02x-0000-0000-0000-%012x", gpu, 0) }

// partitionUUID takes the ID of a GPU instance, which follows from its placement: 0 is the whole
// memory, 1 and 2 are its halves, 3 to 6 its quarters, and 7 to 13 its eighths.
func partitionUUID(gpu, instance int) string {
	return fmt.Sprintf("MIG-d00b1e%02x-0000-0000-0000-%012x", gpu, instance+1)
}

// command is the number of a control, or of a class that is allocated, in NVIDIA's headers.
type command uint32

const (
	allocateEvent        command = 0x79       // NV01_EVENT_OS_EVENT
	allocateDevice       command = 0x80       // NV01_DEVICE_0
	allocateSharedPage   command = 0xde       // RM_USER_SHARED_DATA
	allocateConfidential command = 0xcb33     // NV_CONFIDENTIAL_COMPUTE
	readAddressSpace     command = 0xd01      // NV0000_CTRL_CMD_CLIENT_GET_ADDR_SPACE_TYPE, which precedes a mapping
	readConfidential     command = 0xcb330101 // NV_CONF_COMPUTE_CTRL_CMD_SYSTEM_GET_CAPABILITIES
	readGPUInfo          command = 0x20800102 // NV2080_CTRL_CMD_GPU_GET_INFO_V2, which has the MIG mode
	subscribeProfiling   command = 0xcbca0101 // NV_COUNTER_COLLECTION_UNIT_CTRL_CMD_SUBSCRIBE

	// otherCall stands for the ioctls that have no command, such as those that free an object.
	otherCall command = 0
	// These two stand for many commands in a fault.
	everyCall     command = 0xffffffff
	firmwareCalls command = 0xfffffffe
)

func (c command) String() string { return fmt.Sprintf("%#x", uint32(c)) }

// status is an NV_STATUS.
type status uint32

const (
	statusGPUIsLost status = 0x0f
	statusTimeout   status = 0x65
)

// fault delays the calls with a command on a GPU, and then fails them unless status is 0.
type fault struct {
	gpu     int
	command command
	status  status
	delay   time.Duration
	// once has each process meet the fault only once.
	once bool
	// spared is the number of calls that pass before the fault begins.
	spared int
}

func (f fault) String() string { return fmt.Sprintf("%s=%#x@%d", f.command, f.status, f.gpu) }

// untilRepaired is the delay of a call that hangs.
const untilRepaired = -time.Millisecond

func (m *machine) control(args ...any) string {
	m.t.Helper()
	return run(m.t, "/run/double/control", strings.Fields(fmt.Sprintln(args...))...)
}

// inject adds a fault, which lasts until [machine.repair].
func (m *machine) inject(f fault) {
	m.t.Helper()
	once := 0
	if f.once {
		once = 1
	}
	m.control("fault", f.gpu, uint32(f.command), f.status, f.delay.Milliseconds(), once, f.spared)
}

// silence has each call that needs the GPU's firmware time out. The real module waits 6 seconds.
func (m *machine) silence(gpu int, after time.Duration) {
	m.inject(fault{gpu: gpu, command: firmwareCalls, status: statusTimeout, delay: after})
}

// lose makes a GPU fall off the bus. It sends no Xid.
func (m *machine) lose(gpu int) {
	m.inject(fault{gpu: gpu, command: everyCall, status: statusGPUIsLost})
}

// repair ends all faults. Calls that are waiting then succeed.
func (m *machine) repair() { m.control("repair") }

// makeGeForce changes the brand of a GPU, which is otherwise one for data centers.
func (m *machine) makeGeForce(gpu int) { m.control("geforce", gpu) }

// sendXid writes an error to the kernel's log. Except for 119 and 140, NVML gets it too.
func (m *machine) sendXid(gpu, xid int) {
	m.t.Helper()
	run(m.t, "double/machine.sh", "xid", fmt.Sprint(gpu), fmt.Sprint(xid))
}

// runWorkload starts a process that uses memory of a GPU, or of one of its GPU instances, and
// returns its ID.
func (m *machine) runWorkload(gpu, instance, mib int) int {
	m.t.Helper()
	// NVML looks the process up in /proc. It ends with the test's namespaces.
	cmd := exec.Command("sleep", "infinity")
	noError(m.t, cmd.Start())
	m.control("run", gpu, instance, cmd.Process.Pid, mib)
	return cmd.Process.Pid
}

// endWorkloads has all processes of a GPU stop using it.
func (m *machine) endWorkloads(gpu int) { m.control("exit", gpu) }

// call is a kind of ioctl of one process.
type call struct {
	pid, gpu int
	command  command
}

// takeCalls returns how often each ioctl has begun since it was last called.
func (m *machine) takeCalls() map[call]int {
	m.t.Helper()
	calls := map[call]int{}
	for line := range strings.Lines(m.control("calls")) {
		var c call
		var count int
		_, err := fmt.Sscan(line, &c.pid, &c.gpu, &c.command, &count)
		noError(m.t, err)
		calls[c] = count
	}
	return calls
}

// unloadModule fails the test if a process has the module open. All partitions end with it.
func (m *machine) unloadModule() {
	m.t.Helper()
	run(m.t, "double/machine.sh", "unload")
}

func (m *machine) loadModule(d driver) {
	m.t.Helper()
	run(m.t, "double/machine.sh", "load", d.doubleDir(), d.Version)
}

// bindToVFIO takes a GPU away from the module.
func (m *machine) bindToVFIO(gpu int) {
	m.t.Helper()
	run(m.t, "double/machine.sh", "vfio", fmt.Sprint(gpu))
}

// installFiles replaces the driver's files as a package manager does: it adds new files, and then
// removes those of the old version. It returns the driver that was installed before.
func (m *machine) installFiles(d driver) driver {
	m.t.Helper()
	old := m.driver
	old.Root = filepath.Join(filepath.Dir(old.System), "root")

	lock := filepath.Join(filepath.Dir(d.System), "lock")
	run(m.t, "flock", "--shared", lock, "cp", "-a", "--remove-destination", d.Root+"/usr", d.Root+"/etc", m.Root)
	run(m.t, "find", m.Root+"/usr/lib", "-name", "*.so."+old.Version, "-delete")

	m.Version = d.Version
	m.Branch = d.Branch
	m.System = d.System
	return old
}

func (m *machine) smiCommand(args ...string) *exec.Cmd {
	return exec.CommandContext(m.t.Context(), "chroot", append([]string{m.Root, "/usr/bin/nvidia-smi"}, args...)...)
}

// smi runs the real nvidia-smi, which must succeed.
func (m *machine) smi(args ...string) string {
	m.t.Helper()
	cmd := m.smiCommand(args...)
	return run(m.t, cmd.Path, cmd.Args[1:]...)
}

// allowPartitions enables the MIG mode of GPUs where the manual asks the administrator to: before
// driver 550, NVML lists no profiles without it.
func (m *machine) allowPartitions(gpus ...int) {
	m.t.Helper()
	if m.Branch >= 550 {
		return
	}
	for _, gpu := range gpus {
		m.smi("-i", fmt.Sprint(gpu), "-mig", "1")
	}
}

// library is the real NVML, for the test's own process. It is not initialized yet.
func (m *machine) library() nvml.Interface {
	return nvml.New(nvml.WithLibraryPath(filepath.Join(m.LibraryDir, "libnvidia-ml.so.1")))
}

// The other tests rely on what this one shows.
func TestNVMLReadsWhatTheDoubleWasGiven(t *testing.T) {
	overDouble(t, setup{gpus: 2}, func(t *testing.T, m *machine) {
		m.smi("-i", "1", "-mig", "1")
		m.smi("mig", "-i", "1", "-cgi", "3g.40gb:4", "-C")
		pid := m.runWorkload(1, 2, 700)

		library := m.library()
		succeeds := func(ret nvml.Return) {
			t.Helper()
			if ret != nvml.SUCCESS {
				t.Fatal(ret)
			}
		}
		succeeds(library.Init())
		partition, ret := library.DeviceGetHandleByUUID(partitionUUID(1, 2))
		succeeds(ret)
		processes, ret := partition.GetComputeRunningProcesses()
		succeeds(ret)
		if len(processes) != 1 || int(processes[0].Pid) != pid || processes[0].UsedGpuMemory != 700<<20 {
			t.Errorf("the partition has the processes %+v, want %d with 700 MiB", processes, pid)
		}

		gpu, ret := library.DeviceGetHandleByUUID(gpuUUID(0))
		succeeds(ret)
		m.takeCalls()
		m.inject(fault{gpu: 0, command: readGPUInfo, status: statusTimeout, once: true})
		_, _, first := gpu.GetMigMode()
		_, _, second := gpu.GetMigMode()
		calls := m.takeCalls()[call{os.Getpid(), 0, readGPUInfo}]
		if first == nvml.SUCCESS || second != nvml.SUCCESS || calls != 2 {
			t.Errorf("with a fault that occurs once, the MIG mode gives %v and then %v, in %d calls", first, second, calls)
		}

		m.lose(0)
		if _, ret := gpu.GetMemoryInfo(); ret != nvml.ERROR_GPU_IS_LOST {
			t.Errorf("the memory of a lost GPU gives %v", ret)
		}
	})
}
