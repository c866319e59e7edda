//go:build linux && cgo

package nvmlcalls

import (
	"cmp"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/util/cpuwait"
)

// The age of a call is counted in checks, as [cpuwait.Await] describes.
const (
	// CheckInterval is the time between two checks of a call.
	CheckInterval = 5 * time.Second
	// changeChecks make the minute that a change may take, and a read that waits for one.
	changeChecks = 12
	// readChecks make 20 seconds, which is below Prepare's deadline and NVIDIA's own timeout.
	readChecks = 4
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
	ret, answered := s.await(returned, work, changeChecks)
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
	return s.tracker.has(func(c *pending) bool { return c.abandoned && (c.GPU == s.gpu || c.GPU == "") })
}

// await waits for a read. It waits longer beside a change, which may hold the lock of all GPUs.
func (s scope) await(returned <-chan nvml.Return, work *cpuwait.Work, mostChecks int) (ret nvml.Return, answered bool) {
	unexplained := 0
	ret, answered = cpuwait.Await(returned, s.tracker.interval(), work.Waits, func(checks int) bool {
		if checks == 1 {
			unexplained = 0
		}
		if !s.attaching && !s.tracker.has(isChange) {
			unexplained++
		}
		return checks >= mostChecks || unexplained >= readChecks
	})

	if !answered {
		return inventory.NoAnswer, false
	}
	return ret, true
}

func (t *Tracker) interval() time.Duration { return cmp.Or(t.Check, CheckInterval) }

// abandon makes a read a user of NVML and a holder of the release lock, until end is called. Its
// caller is both at this moment, so neither has to be acquired.
func (s scope) abandon(name string) (end func()) {
	t := s.tracker
	logger := klog.Background().WithValues("call", name, "gpu", s.gpu)
	logger.Info("A call to NVML does not return, and is no longer waited for")
	release := t.installed.Retain()
	call := &pending{Name: name, GPU: s.gpu, abandoned: true}
	t.add(call)

	return func() {
		t.remove(call)
		logger.Info("The call to NVML has returned")
		release()
	}
}

// repeatUntilPrompt repeats a read until it takes less than half of the limit. Otherwise a GPU whose
// calls all time out would seem well between them. It does not keep NVML open just for that.
func (t *Tracker) repeatUntilPrompt(call func() nvml.Return) {
	for t.users() > t.count(isAbandoned) {
		began := time.Now()
		_ = call() // An error is an answer too.
		if time.Since(began) < t.interval()*readChecks/2 {
			return
		}
	}
}
