package nvmlcalls

import (
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
	"golang.org/x/sys/unix"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// pin ties the goroutine's thread to the first CPU that it may use. The thread ends with the goroutine.
func pin(t *testing.T) {
	runtime.LockOSThread()
	var allowed, first unix.CPUSet
	err := unix.SchedGetaffinity(0, &allowed)
	for cpu := 0; err == nil && first.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			first.Set(cpu)
			err = unix.SchedSetaffinity(0, &first)
		}
	}
	if err != nil {
		t.Error(err)
	}
}

// Beside a busy thread, one with the policy SCHED_IDLE gets three millicores.
func TestAReadThatWaitsForACPUDoesNotHangUnlessItSpins(t *testing.T) {
	if testing.Short() {
		t.Skip("keeps a CPU busy for 15 seconds")
	}

	for policy, want := range map[uint32]nvml.Return{unix.SCHED_IDLE: nvml.SUCCESS, unix.SCHED_NORMAL: inventory.NoAnswer} {
		var over atomic.Bool
		go func() {
			for pin(t); !over.Load(); {
				unix.Getppid()
			}
		}()
		length := map[uint32]time.Duration{unix.SCHED_IDLE: 7 * time.Second, unix.SCHED_NORMAL: time.Minute}[policy]
		gpu := &mock.Device{GetMemoryInfoFunc: func() (nvml.Memory, nvml.Return) {
			pin(t)
			if err := unix.SchedSetAttr(0, &unix.SchedAttr{Policy: policy}, 0); err != nil {
				t.Error(err)
			}
			// Like a call to NVML, a system call does not hold up Go's other threads.
			noise := make([]byte, 1<<20)
			for began := time.Now(); time.Since(began) < length && !over.Load(); {
				if _, err := unix.Getrandom(noise, 0); err != nil {
					t.Error(err)
				}
			}
			return nvml.Memory{}, nvml.SUCCESS
		}}

		lib := &mock.Interface{ShutdownFunc: func() nvml.Return { return nvml.SUCCESS }}
		tracker := &Tracker{Check: 1200 * time.Millisecond, installed: &inventory.Library{Interface: lib}, users: func() int { return 0 }}
		_, got := tracker.wrap(lib).(library).wrapDevice(gpu).GetMemoryInfo()
		over.Store(true)
		if got != want {
			t.Errorf("with the scheduling policy %d, the read gives %d, want %d", policy, got, want)
		}
	}
}
