package inventory_test

import (
	"errors"
	"maps"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

func TestProcessMemoryIsMissingRatherThanWrong(t *testing.T) {
	m, n := machine(t, "t4")
	must(t, m.UpdateLoad("0", func(l *fakegpu.Load) error {
		l.Processes = []fakegpu.Process{{PID: 7, MemoryBytes: 1 << 30}, {PID: 8, MemoryBytes: 2 << 30, Graphics: true}}
		return nil
	}))
	uuid := read(t, n).GPUs[0].UUID
	if got, err := n.ProcessMemory(uuid); err != nil || !maps.Equal(got, map[int]uint64{7: 1 << 30, 8: 2 << 30}) {
		t.Errorf("got %v, %v; want both processes", got, err)
	}

	// It must not open a driver that the source has let go of.
	must(t, n.Close())
	if got, err := n.ProcessMemory(uuid); err == nil {
		t.Errorf("got %v while NVML is closed", got)
	}

	read(t, n)
	must(t, m.LoseGPUWith("0", "gpu-is-lost"))
	if got, err := n.ProcessMemory(uuid); !errors.Is(err, nvml.ERROR_GPU_IS_LOST) {
		t.Errorf("got %v, %v of a lost GPU", got, err)
	}
}

func TestOnlyGPUsWithProcessesAreListed(t *testing.T) {
	m, n := machine(t, "t4", "t4")
	must(t, m.UpdateLoad("1", func(l *fakegpu.Load) error {
		l.Processes = []fakegpu.Process{{PID: 7, MemoryBytes: 1 << 30}}
		return nil
	}))
	gpus := read(t, n).GPUs

	got := n.Processes([]string{gpus[0].UUID, gpus[1].UUID})
	if diff := cmp.Diff(map[string][]int{gpus[1].UUID: {7}}, got); diff != "" {
		t.Errorf("processes (-want +got):\n%s", diff)
	}
}
