package nvidia

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	oci "github.com/opencontainers/runtime-spec/specs-go"
)

func TestTheMemoryLibraryAgreesWithTheDriversHeaders(t *testing.T) {
	skipUnlessMachineFits(t)
	for _, s := range suites {
		if testing.Short() && s != trixie {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			unpack(t, s)
			cache := cacheOf(t, s)
			run(t, "flock", "--shared", cache+"/lock", "cc", "-w", "-fsyntax-only", "-isystem", cache+"/headers/src/common/sdk/nvidia/inc",
				"-isystem", cache+"/headers/src/nvidia/arch/nvalloc/unix/include", "../../pkg/node/sharelib/testdata/layout.c")
		})
	}
}

// with returns a pod whose container also has the claim of another.
func (p *pod) with(other *pod) *pod {
	both := *p
	both.cdiDevices = slices.Concat(p.cdiDevices, other.cdiDevices)
	return &both
}

func TestAShareLooksLikeAGPUOfItsSize(t *testing.T) {
	overDouble(t, setup{gpus: 4, cuda13: true}, func(t *testing.T, m *machine) {
		m.allowPartitions(3)
		n := m.startPlugin()
		tenGi := amounts{"memory": "10Gi"}
		share := n.admit(gpuName(1), tenGi)

		t.Log("a share of a partition")
		n.admit(partitionName(3, "1g-10gb", 0), amounts{"memory": "4Gi"}).sees(nobody, smallPartition(3).inShare(4096))

		t.Log("a pod that declines the library")
		n.admitDeclining(gpuName(0), tenGi).sees(nobody, wholeGPU(0))

		t.Log("two containers of one claim count together, and another claim does not")
		holder := share.start(cudaProgram{allocateMiB: []int{6000}, hold: true})
		holder.report()
		if got := share.run(cudaProgram{user: nobody, allocateMiB: []int{6000, 2000}}).Allocations; got[0].Error == nil || got[1].Error != nil {
			t.Errorf("beside 6000 MiB, 6000 and 2000 MiB give %+v", got)
		}
		n.admit(gpuName(1), tenGi).sees(nobody, wholeGPU(1).inShare(10240))

		t.Log("NVML shows the share, with the use that it shows on the host")
		query := []string{"--query-gpu=memory.total,memory.used", "--format=csv,noheader,nounits", "-i", gpuUUID(1)}
		_, usedOnHost, _ := strings.Cut(m.smi(query...), ",")
		if got := share.container(cudaProgram{}).output(t, append([]string{"nvidia-smi"}, query...)...); !isNear(t, got, fmt.Sprint(limitOf(10240), ",", usedOnHost)) {
			t.Errorf("the container's nvidia-smi prints %q, and the host's has the use %q", got, usedOnHost)
		}

		t.Log("a killed process makes room")
		holder.end(syscall.SIGKILL)
		share.sees(nobody, wholeGPU(1).inShare(10240))

		t.Log("a container with a share and a whole GPU")
		got := share.with(n.admit(gpuName(2), nil)).run(cudaProgram{}).Devices
		if len(got) != 2 || got[0].MemoryBytes != uint64(limitOf(10240))*mebibyte || got[1].MemoryBytes != (totalMiB-reservedMiB)*mebibyte {
			t.Errorf("CUDA sees %+v", got)
		}

		t.Log("a container with two shares of one GPU")
		share.with(n.admit(gpuName(1), amounts{"memory": "5Gi"})).sees(nobody, wholeGPU(1).inShare(10240, 5120))
	})
}

// isNear compares two lines of nvidia-smi with a total and a use. The double rounds each allocation down to a MiB.
func isNear(t *testing.T, got, want string) bool {
	t.Helper()
	var total, used [2]int
	for i, line := range []string{got, want} {
		_, err := fmt.Sscanf(line, "%d, %d", &total[i], &used[i])
		noError(t, err)
	}
	return total[0] == total[1] && max(used[0], used[1])-min(used[0], used[1]) <= 16
}

// withFiles mounts files or directories of the host into a container, at the same paths.
func withFiles(paths ...string) func(*container) {
	return func(c *container) {
		for _, path := range paths {
			c.config.Mounts = append(c.config.Mounts, oci.Mount{Source: path, Destination: path, Options: []string{"rbind", "ro"}})
		}
	}
}

func TestAWorkerThatOutlivesItsProgramHoldsNoMemory(t *testing.T) {
	overDouble(t, setup{gpus: 1, cuda13: true}, func(t *testing.T, m *machine) {
		const program = "/run/leave-worker"
		run(t, "cc", "-w", "-o", program, "testdata/leave-worker.c", "-ldl")

		share := m.startPlugin().admit(gpuName(0), amounts{"memory": "4Gi"})
		got := share.container(cudaProgram{image: withFiles(program)}).output(t, "sh", "-c", program+"; "+program)
		if want := strings.Repeat("result 0, locked 0\n", 2); got != want {
			t.Errorf("two runs print %q, want %q", got, want)
		}
	})
}

// The double would load the C library into every program, and so hide a fault.
func TestOrdinaryProgramsRunUnderTheMemoryLibrary(t *testing.T) {
	skipUnlessMachineFits(t)
	// Go makes a program that has the dynamic loader, but no C library.
	withoutLibc := filepath.Join(os.Getenv(programsVariable), "without-libc")
	if !isolated() {
		source := filepath.Join(t.TempDir(), "main.go")
		putFile(t, source, `package main; func main() { println("hello") }`)
		run(t, "env", "CGO_ENABLED=0", "go", "build", "-buildmode=pie", "-o", withoutLibc, source)
	}

	overDouble(t, setup{gpus: 1, short: true}, func(t *testing.T, m *machine) {
		share := m.startPlugin().admit(gpuName(0), amounts{"memory": "4Gi"})
		for script, want := range map[string]string{
			withoutLibc:          "^hello\n$",
			"echo hello | iconv": "^hello\n$",
			"getconf LONG_BIT":   "^64\n$",
			// The loader has found the library.
			"iconv /proc/self/maps | grep -c libapportion-share": "^[1-9]\n$",
		} {
			c := share.container(cudaProgram{user: nobody, image: withFiles(withoutLibc), withoutDouble: true})
			if got := c.output(t, "sh", "-c", script); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%s prints %q, want %q", script, got, want)
			}
		}
	})
}

// pythonVariable names a Python environment with PyTorch 2.10 or newer for CUDA 12, such as one of conda's.
const pythonVariable = "E2E_PYTHON"

func TestPyTorchKeepsItsCacheWithinItsShare(t *testing.T) {
	prefix := os.Getenv(pythonVariable)
	if prefix == "" {
		t.Skipf("set %s to the directory of a Python environment with PyTorch for CUDA 12", pythonVariable)
	}
	python := filepath.Join(prefix, "bin", "python")
	if _, err := exec.LookPath(python); err != nil {
		t.Fatalf("%s must name the directory of a Python environment: %v", pythonVariable, err)
	}
	script, err := filepath.Abs("testdata/train.py")
	noError(t, err)

	overDouble(t, setup{gpus: 1, deadline: 20 * time.Minute}, func(t *testing.T, m *machine) {
		share := m.startPlugin().admit(gpuName(0), amounts{"memory": "19Gi"})
		output := share.container(cudaProgram{image: withFiles(prefix, script)}).output(t, "sh", "-c", "HOME=/dev/shm TMPDIR=/dev/shm USER=user "+python+" "+script)
		t.Log(output)

		var total, tensors, cache int
		_, figures, _ := strings.Cut(output, "MiB: ")
		if _, err := fmt.Sscanf(figures, "total %d tensors %d cache %d", &total, &tensors, &cache); err != nil {
			t.Fatalf("the training did not finish: %v", err)
		}
		if total != limitOf(19<<10) || tensors < 12<<10 || cache > total {
			t.Errorf("PyTorch has a GPU of %d MiB, with at most %d MiB of tensors and %d of cache", total, tensors, cache)
		}
	})
}
