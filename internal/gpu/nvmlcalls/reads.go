//go:build linux && cgo

package nvmlcalls

import (
	"cmp"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/internal/util/cpuwait"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// The age of a call is counted in looks, and not read from a clock. The count starts again at a look
// that finds the call waiting for a CPU, so a busy node does not take its own delay for a hang.
const (
	// LookInterval is the time between two looks at a call.
	LookInterval = 5 * time.Second
	// ChangeLooks make the minute that a change may take, and a read that waits for one.
	ChangeLooks = 12
	// readLooks make 20 seconds, which is below Prepare's deadline and NVIDIA's own timeout.
	readLooks = 4
	// A call that has used this much CPU time is taken to spin, and no longer to wait for a CPU.
	readCPU   = 100 * time.Millisecond
	changeCPU = 5 * time.Second
)

// read makes a call that changes nothing. After [inventory.NoAnswer] the call may still be under way,
// so the caller must not touch what it writes to.
func (s scope) read(name string, call func() nvml.Return) nvml.Return {
	return s.readInto(name, call, func() {})
}

// readInto is read for a call with a buffer. After [inventory.NoAnswer], it calls free once NVML no
// longer uses the buffer.
func (s scope) readInto(name string, call func() nvml.Return, free func()) nvml.Return {
	if s.hangs() {
		free()
		return inventory.NoAnswer
	}

	returned, work := s.start(call)
	ret, answered := s.await(returned, work, ChangeLooks)
	s.tracker.record(Result{name, ret})
	if answered {
		return ret
	}

	end := s.abandon(name)
	go func() {
		<-returned //nolint:errcheck // The caller has already been told that there is no answer.
		s.tracker.repeatUntilPrompt(call)
		free()
		end()
	}()
	return inventory.NoAnswer
}

// start makes a call on another goroutine.
func (s scope) start(call func() nvml.Return) (<-chan nvml.Return, *cpuwait.Work) {
	allowance := readCPU
	if s.attaching {
		allowance = changeCPU
	}

	work := s.tracker.work.Add(allowance)
	returned := make(chan nvml.Return, 1)
	go func() {
		work.Begin()
		defer work.End()
		returned <- call()
	}()
	return returned, work
}

// hangs reports whether a read of this GPU, or one that is about all of NVML, was abandoned.
func (s scope) hangs() bool {
	s.tracker.mu.Lock()
	defer s.tracker.mu.Unlock()

	for _, call := range s.tracker.abandoned {
		if call.GPU == s.gpu || call.GPU == "" {
			return true
		}
	}
	return false
}

// await waits for a read. It waits longer beside a change, which may hold the lock of all GPUs.
func (s scope) await(returned <-chan nvml.Return, work *cpuwait.Work, mostLooks int) (ret nvml.Return, answered bool) {
	unexplained := 0
	for looks := 0; looks < mostLooks && unexplained < readLooks; {
		select {
		case ret := <-returned:
			return ret, true
		case <-time.After(s.tracker.look()):
		}
		if work.Waits() {
			looks = 0
			unexplained = 0
			continue
		}

		looks++
		if !s.attaching && len(s.tracker.Outstanding()) == 0 {
			unexplained++
		}
	}

	// On a busy node, the answer and the last look can be due together.
	select {
	case ret := <-returned:
		return ret, true
	default:
		return inventory.NoAnswer, false
	}
}

func (t *Tracker) look() time.Duration { return cmp.Or(t.Look, LookInterval) }

// abandon makes a read a user of NVML and a holder of the release lock, until end is called. Its
// caller is both at this moment, so neither has to be acquired.
func (s scope) abandon(name string) (end func()) {
	t := s.tracker
	logger := klog.Background().WithValues("call", name, "gpu", s.gpu)
	logger.Info("A call to NVML does not return, and is no longer waited for")
	release := func() {}
	if t.installed != nil {
		release = t.installed.Retain()
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.users++
	t.last++
	number := t.last
	t.abandoned[number] = Call{Name: name, GPU: s.gpu}

	return func() {
		defer release()
		t.mu.Lock()
		delete(t.abandoned, number)
		t.mu.Unlock()

		logger.Info("The call to NVML has returned")
		if ret := t.close(); ret != nvml.SUCCESS {
			logger.Error(ret, "NVML could not be shut down")
		}
	}
}

// repeatUntilPrompt repeats a read until it takes less than half of the limit. Otherwise a GPU whose
// calls all time out would seem well between them. It does not keep NVML open just for that.
func (t *Tracker) repeatUntilPrompt(call func() nvml.Return) {
	for t.hasOtherUsers() {
		began := time.Now()
		_ = call() // An error is an answer too.
		if time.Since(began) < t.look()*readLooks/2 {
			return
		}
	}
}

func (t *Tracker) hasOtherUsers() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.users > len(t.abandoned)
}
