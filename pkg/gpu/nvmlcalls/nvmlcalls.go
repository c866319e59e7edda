//go:build linux && cgo

// Package nvmlcalls keeps a GPU that hangs from holding up its callers. It stops waiting for a read
// that takes too long, and knows which other calls have not returned yet.
package nvmlcalls

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/util/cpuwait"
)

// Call is a call to NVML.
type Call struct {
	// Name is that of the method in go-nvml.
	Name string
	// GPU is the index, the UUID or the PCI address by which the GPU or its partition was opened. It
	// is empty for a call that is about no GPU.
	GPU string
}

// Tracker follows the calls to one library. [Track] makes it.
type Tracker struct {
	// Check replaces [CheckInterval] unless it is zero. Set it before the first call.
	Check time.Duration

	installed *inventory.Library
	// users asks that library how many Inits and abandoned reads keep NVML open.
	users func() int
	work  cpuwait.Group

	mu sync.Mutex
	// calls are the changes that are under way and the abandoned reads, the oldest first.
	calls []*pending
	// attached has the indexes of the GPUs that were opened since NVML was initialized.
	attached sync.Map
	// indexes has the index at which each GPU was last seen, by UUID.
	indexes map[string]int
	results map[Result]bool
	// openings counts the Inits that reached NVML, and migEvents the MIG events by [Call.GPU].
	openings  uint64
	migEvents map[string]uint64
}

// Track tracks the calls to a library that has not been loaded yet.
func Track(lib *inventory.Library) *Tracker {
	tracker := &Tracker{installed: lib}
	load := lib.Load
	lib.Load = func(path string) (nvml.Interface, error) {
		loaded, err := load(path)
		if err != nil {
			return nil, err
		}
		return tracker.wrap(loaded), nil
	}
	return tracker
}

// wrap returns a library whose calls are tracked, as are those of its handles. Its reads may return
// [inventory.NoAnswer]. So may the calls on its event sets.
func (t *Tracker) wrap(lib nvml.Interface) nvml.Interface {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.indexes = map[string]int{}
	t.results = map[Result]bool{}
	t.migEvents = map[string]uint64{}
	return library{lib, scope{tracker: t}}
}

// pending is a change that is under way, or a read that nobody waits for any more.
type pending struct {
	Call
	abandoned bool
	// overdue is true for a change that has taken too long. Changes are never abandoned.
	overdue atomic.Bool
	work    *cpuwait.Work
	done    chan struct{}
}

func isAbandoned(c *pending) bool { return c.abandoned }
func isChange(c *pending) bool    { return !c.abandoned }

// Hung returns the abandoned reads and the changes that take too long, the oldest first.
func (t *Tracker) Hung() (calls []Call) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, c := range t.calls {
		if c.abandoned || c.overdue.Load() {
			calls = append(calls, c.Call)
		}
	}
	return calls
}

// AnyWaitsForCPU reports whether a read or a change only waits for a CPU, which is no hang.
func (t *Tracker) AnyWaitsForCPU() bool { return t.work.Waits() }

func (t *Tracker) count(matches func(*pending) bool) (count int) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, c := range t.calls {
		if matches(c) {
			count++
		}
	}
	return count
}

func (t *Tracker) has(matches func(*pending) bool) bool { return t.count(matches) > 0 }

func (t *Tracker) add(c *pending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls = append(t.calls, c)
}

func (t *Tracker) remove(c *pending) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls = slices.DeleteFunc(t.calls, func(other *pending) bool { return other == c })
}

// scope is what the calls of a handle are about.
type scope struct {
	tracker *Tracker
	gpu     string
	// attaching is true for the first opening of a GPU, in which the NVIDIA driver may have to start it.
	attaching bool
}

// begin notes a change that the caller is about to make.
func (s scope) begin(name string) *pending {
	t := s.tracker
	c := &pending{Name: name, GPU: s.gpu, work: t.work.Add(changeCPU), done: make(chan struct{})}
	c.work.Begin()
	t.add(c)

	// This ends with the change, at the latest.
	go func() {
		_, returned := cpuwait.Await(c.done, t.interval(), c.work.Waits, func(checks int) bool { return checks >= changeChecks })
		c.overdue.Store(!returned)
	}()
	return c
}

func (s scope) end(c *pending, ret *nvml.Return) {
	close(c.done)
	c.work.End()
	s.tracker.remove(c)
	s.tracker.record(Result{c.Name, *ret})
}
