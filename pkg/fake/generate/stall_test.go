package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// callWhileOneGPUHangs asks both GPUs for their names while the first hangs, then heals it. It
// returns the ID of this process.
func callWhileOneGPUHangs(driverRoot string) (int, error) {
	m, err := fakegpu.Open(filepath.Dir(driverRoot))
	if err != nil {
		return 0, err
	}
	library := inventory.OpenLibrary("", driverRoot)
	name := func(index int) nvml.Return {
		ret := library.Init()
		if ret != nvml.SUCCESS {
			return ret
		}
		gpu, ret := library.DeviceGetHandleByIndex(index)
		if ret == nvml.SUCCESS {
			_, ret = gpu.GetName()
		}
		return ret
	}

	hung := make(chan nvml.Return, 1)
	go func() { hung <- name(0) }()
	for calls := map[string]int{}; calls["nvmlDeviceGetName"] == 0 && len(hung) == 0; runtime.Gosched() {
		if calls, err = m.Calls(os.Getpid()); err != nil {
			return 0, err
		}
	}
	if ret := name(1); ret != nvml.SUCCESS {
		return 0, fmt.Errorf("the other GPU: %w", ret)
	}
	select {
	case ret := <-hung:
		return 0, fmt.Errorf("the call did not hang, but returned: %w", ret)
	case <-time.After(100 * time.Millisecond):
	}

	if err := m.EndStalls("0"); err != nil {
		return 0, err
	}
	if ret := <-hung; ret != nvml.SUCCESS {
		return 0, fmt.Errorf("the healed GPU: %w", ret)
	}
	return os.Getpid(), nil
}

func TestCallsThroughTheLibraryHangAndAreCounted(t *testing.T) {
	m := newMachine(t, "t4", "t4")
	must(t, m.CountCalls())
	must(t, m.Stall("0", "", fakegpu.Forever))

	var pid int
	readThroughLibrary(t, m, "stalled", &pid)

	calls, err := m.Calls(pid)
	must(t, err)
	// The inventory's library passes on only the first Init of its users.
	if calls["nvmlInit"] != 1 || calls["nvmlDeviceGetName"] != 2 {
		t.Errorf("counted %v, want one call of nvmlInit and two of nvmlDeviceGetName", calls)
	}
}
