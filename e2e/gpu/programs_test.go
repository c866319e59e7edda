package gpu

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sync/semaphore"
)

// pythonVariable names the directory of a Python environment with PyTorch, JAX or CuPy.
const pythonVariable = "E2E_PYTHON"

// startPython runs a function of testdata/programs.py, and skips the test if Python lacks the module.
func (p *pod) startPython(t *testing.T, module string, arguments ...string) *process {
	t.Helper()
	p.needKernels(t)
	if os.Getenv(pythonVariable) == "" {
		t.Skipf("set %s to the directory of a Python environment with the module %s", pythonVariable, module)
	}

	python := filepath.Join(os.Getenv(pythonVariable), "bin", "python3")
	found, err := exec.CommandContext(p.ctx, python, "-c", "import importlib.util as u, sys; print(u.find_spec(sys.argv[1]) is not None)", module).Output()
	if err != nil {
		t.Fatalf("%s must name the directory of a Python environment: %v", pythonVariable, err)
	}
	if string(found) != "True\n" {
		t.Skipf("the Python of %s lacks the module %s", pythonVariable, module)
	}
	return p.start(t, append([]string{python, "/programs/programs.py"}, arguments...)...)
}

// A context fits in the room that the manual leaves for it, also with cuBLAS and cuDNN. So a
// program starts in a share of 1Gi, and in one of 2Gi it gets all that APPORTION_GPU_MEMORY_UTILIZATION tells it to take.
func testContext(t *testing.T, m *machine) {
	m.needKernels(t)
	n := m.startNodeWithLimits(t)
	check := func(t *testing.T, contextMiB int) {
		t.Logf("the context has %d MiB", contextMiB)
		if contextMiB > roomForContextMiB {
			t.Errorf("the manual allows only %d MiB", roomForContextMiB)
		}
	}

	t.Run("bare", func(t *testing.T) {
		probe, _ := n.admit(t, share{mib: 1024}).startProbe(t)
		check(t, probe.nvmlMiB())
	})
	t.Run("cuBLAS and cuDNN", func(t *testing.T) {
		server := n.admit(t, share{mib: 2048}).startPython(t, "torch", "server")
		tensors := server.answer().TensorMiB
		check(t, server.nvmlMiB()-tensors)
	})
}

// Each program checks its own results, and finishes in a share of 4Gi. Its count then agrees with NVML's.
func testPrograms(t *testing.T, m *machine) {
	m.needKernels(t)
	n := m.startNodeWithLimits(t)
	turns := semaphore.NewWeighted(int64(min(m.needMemory(t, shareMiB)/shareMiB, runtime.NumCPU())))

	for _, line := range []string{
		"torch train", "torch transformer", "triton graphs", "torch nccl", "jax jax", "cupy cupy",
		"torch cache", "torch cache expandable_segments:True", "torch cache backend:cudaMallocAsync",
		"torch ipc", "torch ipc expandable_segments:True",
	} {
		module, arguments, _ := strings.Cut(line, " ")
		t.Run(arguments, func(t *testing.T) {
			t.Parallel()
			must(t, turns.Acquire(m.ctx, 1))
			t.Cleanup(func() { turns.Release(1) })

			program := n.admit(t, share{mib: shareMiB}).startPython(t, module, strings.Fields(arguments)...)
			finished := program.answer()
			if finished.TotalMiB != m.limitOf(shareMiB) {
				t.Errorf("CUDA reports a total of %d MiB", finished.TotalMiB)
			}
			wantNear(t, "the count at the end", finished.UsedMiB, program.nvmlMiB())
		})
	}
}
