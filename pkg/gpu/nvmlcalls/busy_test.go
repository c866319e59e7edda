package nvmlcalls

import (
	"os"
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

// spinningRead reads from a GPU whose call computes with a scheduling policy, until it is told that
// the test is over. All such calls share one CPU. They give up after five minutes.
func spinningRead(t *testing.T, policy uint32, over *atomic.Bool) nvml.Return {
	random, err := os.Open("/dev/urandom")
	if err != nil {
		t.Error(err)
		return nvml.ERROR_UNKNOWN
	}

	noise := make([]byte, 1<<20)
	gpu := &mock.Device{GetMemoryInfoFunc: func() (nvml.Memory, nvml.Return) {
		defer func() { _ = random.Close() }() // The file is only read.

		pin(t)
		// Under nice, only root may lower the nice value again.
		attributes, err := unix.SchedGetAttr(0, 0)
		if err == nil {
			err = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: policy, Nice: attributes.Nice}, 0)
		}
		if err != nil {
			t.Error(err)
		}

		// A system call stands in for NVML, because Go preempts neither of them. unix.Getrandom is not
		// suitable, because since Linux 6.11 it makes no system call.
		for began := time.Now(); time.Since(began) < 5*time.Minute && !over.Load(); {
			if _, err := random.Read(noise); err != nil {
				t.Error(err)
			}
		}
		return nvml.Memory{}, nvml.SUCCESS
	}}

	// The tracker keeps its default interval. With a shorter one, the first checks come too early to
	// look at the thread, so the verdict would rest on its state at a single moment.
	lib := &mock.Interface{ShutdownFunc: func() nvml.Return { return nvml.SUCCESS }}
	tracker := &Tracker{installed: &inventory.Library{Interface: lib}, users: func() int { return 0 }}
	_, got := tracker.wrap(lib).(library).wrapDevice(gpu).GetMemoryInfo()
	return got
}

// Beside a busy thread, one with the policy SCHED_IDLE gets three millicores.
func TestAReadThatWaitsForACPUDoesNotHangUnlessItSpins(t *testing.T) {
	if testing.Short() {
		t.Skip("keeps a CPU busy for 25 seconds")
	}

	var over atomic.Bool
	starved := make(chan nvml.Return)
	go func() { starved <- spinningRead(t, unix.SCHED_IDLE, &over) }()

	if got := spinningRead(t, unix.SCHED_NORMAL, &over); got != inventory.NoAnswer {
		t.Errorf("the read that has the CPU gives %d, want %d", got, inventory.NoAnswer)
	}

	over.Store(true)
	if got := <-starved; got != nvml.SUCCESS {
		t.Errorf("the read that waits for the CPU gives %d, want %d", got, nvml.SUCCESS)
	}
}
