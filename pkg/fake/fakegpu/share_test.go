package fakegpu

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
)

const sharesDir = "/etc/apportion-share/shares"

// enterContainer gives this process a root with the files of shares, each named DEVICE/SHARE.
func enterContainer(t *testing.T, shares map[string]uint64) (root string) {
	t.Helper()
	root = t.TempDir()
	for name, bytes := range shares {
		file := filepath.Join(root, sharesDir, name)
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, fmt.Appendln(nil, bytes), 0o600))
	}

	outer := processRoot
	processRoot = os.DirFS(root)
	t.Cleanup(func() { processRoot = outer })
	return root
}

func wantAllocation(t *testing.T, a *Allocator, bytes uint64, want error) {
	t.Helper()
	if err := a.Allocate(bytes); !errors.Is(err, want) {
		t.Errorf("%d MiB: got %v, want %v", bytes>>20, err, want)
	}
}

func TestAShareLooksLikeAGPUOfItsSize(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb:2")
	lib := initialised(t, m)
	uuid := summary(t, m).GPUs[0].UUID
	first := allocator(t, m, t.TempDir())
	second := allocator(t, m, t.TempDir())
	neighbor := allocator(t, m, t.TempDir())
	defer func() { must(t, errors.Join(second.Close(), neighbor.Close())) }()

	enterContainer(t, map[string]uint64{uuid + "/other": 19 * gib})
	wantAllocation(t, neighbor, 18*gib, nil)

	enterContainer(t, map[string]uint64{uuid + "/own": 19 * gib})
	wantAllocation(t, first, 20*gib, ErrOutOfMemory)
	wantAllocation(t, first, 12*gib, nil)
	wantAllocation(t, second, 8*gib, ErrOutOfMemory)
	wantAllocation(t, second, 6*gib, nil)

	want := nvml.Memory{Total: 19 * gib, Used: 18 * gib, Free: gib}
	if got := succeed[nvml.Memory](t)(gpuAt(t, lib, 0).GetMemoryInfo()); got != want {
		t.Errorf("NVML reports %+v, want %+v", got, want)
	}
	devices, err := m.CUDADevices(filepath.Join(m.DriverRoot(), "dev"))
	if err != nil || devices[0].MemoryBytes != 19*gib || devices[1].MemoryBytes < 79*gib {
		t.Errorf("CUDA finds %+v, %v; want the share and a whole GPU", devices, err)
	}

	must(t, second.Free(6*gib))
	wantAllocation(t, second, 7*gib, nil)
	must(t, first.Close())
	wantAllocation(t, second, 12*gib, nil)
}

func TestAShareOfAPartitionLooksLikeAPartitionOfItsSize(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb")
	_, err := m.CreateMIG("0", "1g.10gb", 0)
	must(t, err)
	gpu := summary(t, m).GPUs[0]
	partition := succeed[nvml.Device](t)(gpuAt(t, initialised(t, m), 0).GetMigDeviceHandleByIndex(0))
	instance := succeed[int](t)(partition.GetGpuInstanceId())
	a, err := m.NewAllocator(gpu.MIG[0].UUID, t.TempDir())
	must(t, err)
	defer func() { must(t, a.Close()) }()

	enterContainer(t, map[string]uint64{fmt.Sprintf("%s.%02d/own", gpu.UUID, instance): 4 * gib})
	wantAllocation(t, a, 3*gib, nil)
	wantAllocation(t, a, 2*gib, ErrOutOfMemory)
	if free, total, err := a.Memory(); err != nil || free != gib || total != 4*gib {
		t.Errorf("CUDA has %d of %d bytes free, %v", free, total, err)
	}
	if got := succeed[nvml.Memory](t)(partition.GetMemoryInfo()).Total; got != 4*gib {
		t.Errorf("NVML reports %d bytes", got)
	}
}

func TestNvidiaSmiAndNVMLAddUpTheSharesOfAGPU(t *testing.T) {
	m := newMachine(t, "h100-sxm5-80gb")
	d := gpuAt(t, initialised(t, m), 0)
	uuid := summary(t, m).GPUs[0].UUID
	script, err := os.ReadFile(filepath.Join(m.DriverRoot(), "usr/bin/nvidia-smi"))
	must(t, err)

	for name, test := range map[string]struct {
		shares map[string]uint64
		mib    uint64
	}{
		"no share":                   {nil, 81559},
		"one":                        {map[string]uint64{uuid + "/a": 19 * gib}, 19456},
		"two":                        {map[string]uint64{uuid + "/a": 19 * gib, uuid + "/b": 2 * gib}, 21504},
		"ceilings beyond the memory": {map[string]uint64{uuid + "/a": 60 * gib, uuid + "/b": 60 * gib}, 81559},
		"of another GPU":             {map[string]uint64{"GPU-other/a": 19 * gib}, 81559},
	} {
		t.Run(name, func(t *testing.T) {
			root := enterContainer(t, test.shares)
			if got := succeed[nvml.Memory](t)(d.GetMemoryInfo()).Total >> 20; got != test.mib {
				t.Errorf("NVML reports %d MiB, want %d", got, test.mib)
			}

			text := strings.NewReplacer(sharesDir, root+sharesDir, `"/dev/`, `"`+m.DriverRoot()+"/dev/").Replace(string(script))
			for flag, format := range map[string]string{"": " %dMiB |", "--query-gpu=memory.total": "%d\n"} {
				out, err := exec.CommandContext(t.Context(), "sh", "-c", text, "nvidia-smi", flag).CombinedOutput()
				if err != nil || !strings.Contains(string(out), fmt.Sprintf(format, test.mib)) {
					t.Errorf("nvidia-smi %s says %s, %v; want %d MiB", flag, out, err, test.mib)
				}
			}
		})
	}
}
