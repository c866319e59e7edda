//go:build linux

// Package cpuwait tells work that waits for a CPU from work that hangs. Where the kernel gives no
// scheduling figures, nothing counts as waiting.
package cpuwait

import (
	"bytes"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// shortWait is the age below which work has not waited long enough to matter.
const shortWait = 4 * time.Second

// leastTimeSlice is what each time slice costs of the allowance, at least. A call that hangs and polls uses
// little CPU time, but on a busy node it is often runnable. Work that computes gets longer slices than this.
const leastTimeSlice = 500 * time.Microsecond

// Group is work that may share locks. The zero value is ready for use.
type Group struct {
	mu sync.Mutex
	// running has the oldest first.
	running []*Work
}

// Work is one piece of work of a [Group], on one goroutine.
type Work struct {
	group     *Group
	allowance time.Duration
	// added is a time of the kernel's clock, by which threads are scheduled.
	added time.Duration

	// thread is zero until the work begins. before is what the thread had used when it was first
	// examined, and zero until then. The group's lock guards both.
	thread int
	before usage
}

// Add announces work. The allowance is more CPU time than it needs, unless it spins.
func (g *Group) Add(allowance time.Duration) *Work {
	w := &Work{group: g, allowance: allowance, added: now()}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = append(g.running, w)
	return w
}

// Begin ties the calling goroutine to its thread, until it calls [Work.End].
func (w *Work) Begin() {
	runtime.LockOSThread()

	w.group.mu.Lock()
	defer w.group.mu.Unlock()
	w.thread = unix.Gettid()
}

// End undoes [Work.Begin] and [Group.Add].
func (w *Work) End() {
	runtime.UnlockOSThread()

	w.group.mu.Lock()
	defer w.group.mu.Unlock()
	w.group.running = slices.DeleteFunc(w.group.running, func(other *Work) bool { return other == w })
}

// Waits reports whether the work, or older work whose lock it may need, could go on if it had a CPU.
// Newer work does not count, because a steady stream of it would hide a hang.
func (w *Work) Waits() bool {
	g := w.group
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.running[:slices.Index(g.running, w)+1], (*Work).waits)
}

// Waits reports whether any of the work could go on if it had a CPU.
func (g *Group) Waits() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.running, (*Work).waits)
}

// Await waits for a result, and checks the work at each interval. It gives up when overdue says so of the
// number of checks since the work last waited for a CPU. It reads no clock, so a process that has stood
// still does not take its own delay for a hang.
func Await[T any](done <-chan T, interval time.Duration, waits func() bool, overdue func(checks int) bool) (result T, ok bool) {
	for checks := 0; checks == 0 || !overdue(checks); {
		select {
		case result = <-done:
			return result, true
		case <-time.After(interval):
		}

		checks++
		if waits() {
			checks = 0
		}
	}

	// On a busy node, the result and the last check can be due together.
	select {
	case result = <-done:
		return result, true
	default:
		return result, false
	}
}

func (w *Work) waits() bool {
	if now()-w.added < shortWait {
		return false
	}
	if w.thread == 0 {
		return usageOf("/proc/thread-self").ran > 0
	}

	thread := fmt.Sprint("/proc/self/task/", w.thread)
	used := usageOf(thread)
	if w.before.ran == 0 {
		w.before = used
	}
	// The state alone would not do: the NVIDIA driver spins while it waits for a GPU's firmware.
	return used.ran > 0 && used.since(w.before) < w.allowance && isRunnable(thread)
}

// usage is a thread's CPU time, and how often it got a CPU.
type usage struct {
	ran        time.Duration
	timeSlices int
}

func (u usage) since(before usage) time.Duration {
	return max(u.ran-before.ran, time.Duration(u.timeSlices-before.timeSlices)*leastTimeSlice)
}

// usageOf is zero if the kernel does not say.
func usageOf(thread string) (u usage) {
	data, err := os.ReadFile(thread + "/schedstat")
	if err != nil {
		return usage{}
	}

	var waited time.Duration
	if _, err := fmt.Sscan(string(data), &u.ran, &waited, &u.timeSlices); err != nil {
		return usage{}
	}
	return u
}

func isRunnable(thread string) bool {
	data, err := os.ReadFile(thread + "/stat")
	// The state follows the program's name, which may contain anything.
	return err == nil && bytes.HasPrefix(data[bytes.LastIndexByte(data, ')')+1:], []byte(" R"))
}

func now() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
