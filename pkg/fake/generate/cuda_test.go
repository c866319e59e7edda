package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/fake/fakeroot"
	"apportion.dev/apportion/pkg/gpu/cuda"
	"apportion.dev/apportion/pkg/gpu/measure"
)

const (
	mib = 1 << 20
	gib = 1 << 30
	// cudaEnv has the JSON of a [cudaRun] for the reader "cuda".
	cudaEnv = "LIBNVIDIA_ML_TEST_CUDA"
)

// cudaRun is a program, and a change to its kernel's source.
type cudaRun struct {
	cuda.Program
	Old, New string
}

// measureWithCUDA writes the report as soon as it is there, and returns the program's own error.
func measureWithCUDA() (any, error) {
	var run cudaRun
	if err := json.Unmarshal([]byte(os.Getenv(cudaEnv)), &run); err != nil {
		return nil, err
	}
	cuda.PTX = strings.Replace(cuda.PTX, run.Old, run.New, 1)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	err := run.Run(ctx, func(r measure.Report) error { return json.NewEncoder(os.Stdout).Encode(r) })
	if failed, ok := errors.AsType[*measure.Error](err); ok {
		return failed, nil
	}
	return nil, err
}

// startCUDA runs a program in another process with the machine's libcuda. end terminates it, and
// returns its error.
func startCUDA(t *testing.T, m *fakegpu.Machine, run cudaRun) (report measure.Report, end func() *measure.Error) {
	t.Helper()
	self, err := os.Executable()
	must(t, err)
	encoded, err := json.Marshal(run)
	must(t, err)
	command := exec.CommandContext(t.Context(), self, m.DriverRoot())
	command.Env = append(os.Environ(), readerEnv+"=cuda", cudaEnv+"="+string(encoded),
		"LD_LIBRARY_PATH="+filepath.Join(m.DriverRoot(), fakeroot.LibraryDir), "APPORTION_FAKE_DEV="+devOf(m))
	command.Stderr = os.Stderr
	out, err := command.StdoutPipe()
	must(t, err)
	must(t, command.Start())
	answers := json.NewDecoder(bufio.NewReader(out))
	must(t, answers.Decode(&report))
	return report, func() (failed *measure.Error) {
		if run.Hold {
			must(t, command.Process.Signal(syscall.SIGTERM))
		}
		must(t, answers.Decode(&failed))
		must(t, command.Wait())
		return failed
	}
}

func runCUDA(t *testing.T, m *fakegpu.Machine, run cudaRun) measure.Report {
	t.Helper()
	report, end := startCUDA(t, m, run)
	if diff := cmp.Diff(report.Error, end()); diff != "" {
		t.Errorf("the program's error (+) is not that of its report (-):\n%s", diff)
	}
	return report
}

func allocating(sizes ...uint64) cudaRun { return cudaRun{Allocations: sizes} }

func devOf(m *fakegpu.Machine) string { return filepath.Join(m.DriverRoot(), "dev") }

func gpusOf(t *testing.T, m *fakegpu.Machine) []fakegpu.GPUSummary {
	t.Helper()
	summary, err := m.Summary()
	must(t, err)
	return summary.GPUs
}

// wantOutcomes checks the codes of the allocations.
func wantOutcomes(t *testing.T, r measure.Report, want ...measure.Code) {
	t.Helper()
	var got []measure.Code
	for _, a := range r.Allocations {
		if got = append(got, 0); a.Error != nil {
			got[len(got)-1] = a.Error.Code
		}
	}
	if r.Error != nil || !cmp.Equal(got, want) {
		t.Fatalf("the allocations gave %v, error %v; want %v", got, r.Error, want)
	}
}

// withMPS sets a client's variables, and starts what stands in for a control daemon: a reader of its FIFO.
func withMPS(t *testing.T, percent int) (stop func()) {
	t.Helper()
	dir := t.TempDir()
	must(t, syscall.Mkfifo(filepath.Join(dir, "control"), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "nvidia-cuda-mps-control.pid"), []byte(strconv.Itoa(os.Getpid())), 0o600))
	control, err := os.OpenFile(filepath.Join(dir, "control"), os.O_RDWR, 0)
	must(t, err)
	t.Setenv("CUDA_MPS_PIPE_DIRECTORY", dir)
	t.Setenv("CUDA_MPS_ACTIVE_THREAD_PERCENTAGE", strconv.Itoa(percent))
	t.Setenv("CUDA_MPS_PINNED_DEVICE_MEM_LIMIT", "0=2048M")
	return func() { must(t, control.Close()) }
}

func TestCUDAShowsTheGPUWhoseNodeIsThereAndRunsTheKernel(t *testing.T) {
	m := newMachine(t, "t4", "h100-sxm5-80gb")
	gpus := gpusOf(t, m)
	must(t, os.Remove(filepath.Join(devOf(m), "nvidia"+strconv.Itoa(gpus[0].Minor))))
	r := runCUDA(t, m, allocating(70*gib, 10*gib, gib))
	wantOutcomes(t, r, 0, measure.OutOfMemory, 0)
	if len(r.Devices) != 1 || !r.Devices[0].Is(gpus[1].UUID) {
		t.Fatalf("got %+v, want only %s", r.Devices, gpus[1].UUID)
	}
	// The GPU has 81559 MiB, of which the NVIDIA driver reserves 480 or more.
	if d := r.Devices[0]; d.Name != "NVIDIA H100 80GB HBM3" || d.Multiprocessors != 132 || d.MemoryBytes > 81079*mib || d.MemoryBytes < 80900*mib {
		t.Errorf("got %+v", d)
	}
	if c := r.Context; r.CUDAVersion != "13.4" || c.Multiprocessors != 132 || c.MPS == nil || *c.MPS || c.TotalBytes-c.FreeBytes != 256*mib {
		t.Errorf("got CUDA %s, %+v", r.CUDAVersion, c)
	}
	if !r.Kernel.Correct() || r.Kernel.Threads != 1024 {
		t.Errorf("got %+v", r.Kernel)
	}
}

func TestCUDAGivesBackWhatIsFreed(t *testing.T) {
	run := allocating(1 << 30)
	run.AllocateAndFree = true
	r := runCUDA(t, newMachine(t, "t4"), run)
	if r.Error != nil || r.Free.After != r.Free.Before || r.Free.Last != r.Free.Before-1<<30 {
		t.Errorf("got %+v and %v", r.Free, r.Error)
	}
}

func TestCUDARunsTheKernelThatItIsGiven(t *testing.T) {
	m := newMachine(t, "t4")
	// Only thread 0 multiplies by 0.
	if r := runCUDA(t, m, cudaRun{Old: "%r3, 40503", New: "%r3, 40504"}); r.Error != nil || r.Kernel.Wrong != 1023 {
		t.Errorf("with another factor: %+v, %v", r.Kernel, r.Error)
	}
	for _, test := range []struct{ old, changed, want string }{
		{"%r3, 4;", "%r3, 8;", "cuCtxSynchronize: CUDA_ERROR_ILLEGAL_ADDRESS (700)"},
		{"entry mix", "entry other", "cuModuleGetFunction: CUDA_ERROR_NOT_FOUND (500)"},
		{"xor.b32", "nand.b32", `cuModuleLoadDataEx: CUDA_ERROR_INVALID_PTX (218): a PTX JIT compilation failed: "nand.b32 %r7`},
	} {
		r := runCUDA(t, m, cudaRun{Old: test.old, New: test.changed})
		if r.Error == nil || !strings.HasPrefix(r.Error.Error(), test.want) || r.Kernel != nil || len(r.Devices) != 1 {
			t.Errorf("with %q: got %+v, %v; want %q", test.changed, r, r.Error, test.want)
		}
	}
}

func TestCUDADoesNotStart(t *testing.T) {
	without := func(node string) func(*testing.T, *fakegpu.Machine) {
		return func(t *testing.T, m *fakegpu.Machine) { must(t, os.Remove(filepath.Join(devOf(m), node))) }
	}
	for _, test := range []struct {
		name  string
		spoil func(*testing.T, *fakegpu.Machine)
		want  measure.Code
	}{
		{"without nvidia-uvm", without("nvidia-uvm"), 999},
		{"without nvidiactl", without("nvidiactl"), 100},
		{"without a GPU's node", without("nvidia0"), 100},
		{"without the machine", func(t *testing.T, m *fakegpu.Machine) { must(t, os.Remove(filepath.Join(m.Dir(), "state.json"))) }, 100},
		{"with a dead MPS server", func(t *testing.T, m *fakegpu.Machine) {
			t.Cleanup(withMPS(t, 50))
			must(t, m.SetMPSServerDead(true))
		}, 805},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newMachine(t, "t4")
			test.spoil(t, m)
			if r := runCUDA(t, m, cudaRun{}); r.Error == nil || r.Error.Call != "cuInit" || r.Error.Code != test.want || r.CUDAVersion != "13.4" {
				t.Errorf("got %+v, %v; want cuInit to give %d", r, r.Error, test.want)
			}
		})
	}
}

func TestALibcudaWithoutAFunctionIsNotLoaded(t *testing.T) {
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", GPUs: []string{"t4"}})
	must(t, err)
	if r := runCUDA(t, m, cudaRun{}); r.Error == nil || !r.Error.NotLoaded || !strings.Contains(r.Error.Text, "cuGetErrorName") {
		t.Errorf("got %v", r.Error)
	}
}

func TestCUDAShowsAPartition(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb")
	_, err := m.CreateMIG("0", "1g.10gb", 2)
	must(t, err)
	r := runCUDA(t, m, allocating(9*gib, gib))
	wantOutcomes(t, r, 0, measure.OutOfMemory)
	if len(r.Devices) != 1 || !r.Devices[0].Is(gpusOf(t, m)[0].MIG[0].UUID) || r.Devices[0].Multiprocessors != 16 || !r.Kernel.Correct() {
		t.Errorf("got %+v, %+v", r.Devices, r.Kernel)
	}
	must(t, m.SetSmallPartitions(true))
	if r := runCUDA(t, m, cudaRun{}); r.Error != nil || r.Context.Multiprocessors != 8 {
		t.Errorf("with the fault: %+v, %v", r.Context, r.Error)
	}
}

func TestAPartitionHidesTheOtherDevicesFromCUDA(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb", "h100-sxm5-80gb")
	for start := range 2 {
		_, err := m.CreateMIG("1", "1g.10gb", start)
		must(t, err)
	}
	gpus := gpusOf(t, m)
	if r := runCUDA(t, m, cudaRun{}); len(r.Devices) != 1 || !r.Devices[0].Is(gpus[1].MIG[0].UUID) {
		t.Errorf("got %+v, %v; want only the first partition", r.Devices, r.Error)
	}

	t.Setenv("CUDA_VISIBLE_DEVICES", gpus[0].UUID)
	if r := runCUDA(t, m, cudaRun{}); len(r.Devices) != 1 || !r.Devices[0].Is(gpus[0].UUID) {
		t.Errorf("got %+v, %v; want the GPU that was named", r.Devices, r.Error)
	}
}

func TestMPSRefusesThe49thClient(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb")
	t.Cleanup(withMPS(t, 10))
	_, err := m.ConnectMPS(os.Getenv)
	must(t, err)
	addClient := func() {
		allocator, err := m.NewAllocator("0", t.TempDir())
		must(t, err)
		t.Cleanup(func() { must(t, allocator.Close()) })
		must(t, allocator.Allocate(mib))
	}

	for range 47 {
		addClient()
	}
	if r := runCUDA(t, m, cudaRun{}); r.Error != nil {
		t.Errorf("the 48th client got %v", r.Error)
	}

	addClient()
	if r := runCUDA(t, m, cudaRun{}); r.Error == nil || r.Error.Code != 808 {
		t.Errorf("the 49th client got %v, want error 808", r.Error)
	}
}

// The figures are those of Google's guide to MPS on GKE.
func TestAnMPSClientSeesItsPart(t *testing.T) {
	m := newMachine(t, "l4")
	stop := withMPS(t, 33)
	r := runCUDA(t, m, allocating(gib, gib))
	wantOutcomes(t, r, 0, measure.OutOfMemory)
	if c := r.Context; c.Multiprocessors != 18 || c.MPS == nil || !*c.MPS || c.FreeBytes > 2*gib || c.TotalBytes < 22000*mib {
		t.Errorf("got %+v", c)
	}
	stop()
	r = runCUDA(t, m, allocating(gib, gib))
	wantOutcomes(t, r, 0, 0)
	if c := r.Context; c.Multiprocessors != 58 || c.MPS == nil || *c.MPS {
		t.Errorf("without the daemon: got %+v", c)
	}
}

func TestDriver535CannotTellWhetherMPSIsUsed(t *testing.T) {
	m, err := fakegpu.Create(t.TempDir(), fakegpu.Spec{Node: "node-a", DriverVersion: "535.261.03", GPUs: []string{"t4"}, Library: built})
	must(t, err)
	t.Cleanup(withMPS(t, 10))
	if r := runCUDA(t, m, cudaRun{}); r.Error != nil || r.CUDAVersion != "12.2" || r.Context.MPS != nil || r.Context.Multiprocessors != 4 {
		t.Errorf("got %+v, %+v, %v", r, r.Context, r.Error)
	}
}

func TestNVMLSeesAProgramThatHolds(t *testing.T) {
	m := newMachine(t, "t4")
	r, end := startCUDA(t, m, cudaRun{Allocations: []uint64{gib}, Hold: true})
	wantOutcomes(t, r, 0)
	if g := gpusOf(t, m)[0]; len(g.Load.Processes) != 1 || g.Load.Processes[0].MemoryBytes < gib || g.UtilizationPercent == 0 {
		t.Errorf("while it holds: %+v", g)
	}
	if err := end(); err != nil {
		t.Fatal(err)
	}
	if g := gpusOf(t, m)[0]; len(g.Load.Processes) != 0 || g.UtilizationPercent != 0 {
		t.Errorf("after SIGTERM: %+v", g)
	}
}
