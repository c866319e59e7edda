//go:build linux && cgo

package nvmlcalls

import (
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// eventSets is the [Call.GPU] of the calls on event sets. Any GPU can hold them up, so their hang
// blames none.
const eventSets = "event sets"

// eventSet is for one goroutine at a time.
type eventSet struct {
	nvml.EventSet
	scope
	// inUse counts the calls that NVML is still making with the set.
	inUse sync.WaitGroup
	// waiting gets the result of the Wait that is under way. It is nil without one.
	waiting chan waitResult
	// gpus are the [Call.GPU] of those that are registered.
	gpus []string
}

type waitResult struct {
	event nvml.EventData
	ret   nvml.Return
}

func (l library) EventSetCreate() (nvml.EventSet, nvml.Return) {
	set := &eventSet{scope: l.about(eventSets)}
	// Otherwise every attempt to listen would leave another thread in NVML. A set that cannot be freed
	// does not count: it may wait for its own GPU for ever, and the others must still be heard.
	if l.tracker.has(func(c *pending) bool { return c.abandoned && (c.GPU == "" || c.Name == "EventSetCreate") }) {
		return nil, inventory.NoAnswer
	}

	create := func() (ret nvml.Return) {
		set.EventSet, ret = l.Interface.EventSetCreate()
		return ret
	}

	if ret := set.once("EventSetCreate", create, func() nvml.Return { return set.EventSet.Free() }); ret != nvml.SUCCESS {
		return nil, ret
	}
	return set, nvml.SUCCESS
}

func (h device) RegisterEvents(types uint64, to nvml.EventSet) nvml.Return {
	set, tracked := to.(*eventSet)
	if !tracked {
		return nvml.ERROR_INVALID_ARGUMENT
	}

	set.gpus = append(set.gpus, h.gpu)
	set.inUse.Add(1)
	return h.once("RegisterEvents", func() nvml.Return {
		defer set.inUse.Done()
		return h.Device.RegisterEvents(types, set.EventSet)
	}, nil)
}

// Wait times out even if NVML does not. The next Wait then goes on with the same call, so the event
// that ends a hang is not lost.
func (s *eventSet) Wait(milliseconds uint32) (nvml.EventData, nvml.Return) {
	if s.waiting == nil {
		waiting := make(chan waitResult, 1)
		s.waiting = waiting
		s.inUse.Go(func() {
			event, ret := s.EventSet.Wait(milliseconds)
			waiting <- waitResult{event, ret}
		})
	}

	select {
	case result := <-s.waiting:
		s.waiting = nil
		s.tracker.record(Result{"EventSetWait", result.ret})
		if result.ret == nvml.SUCCESS && result.event.EventType == nvml.EventMigConfigChange {
			s.countMIGEvent()
		}
		return result.event, result.ret
	case <-time.After(time.Duration(milliseconds)*time.Millisecond + time.Second):
		return nvml.EventData{}, nvml.ERROR_TIMEOUT
	}
}

func (s *eventSet) countMIGEvent() {
	s.tracker.mu.Lock()
	defer s.tracker.mu.Unlock()

	for _, gpu := range s.gpus {
		s.tracker.migEvents[gpu]++
	}
}

// Free frees the set once no call uses it, which may be after it has returned [inventory.NoAnswer].
func (s *eventSet) Free() nvml.Return {
	return s.once("EventSetFree", func() nvml.Return {
		s.inUse.Wait()
		return s.EventSet.Free()
	}, nil)
}

// once abandons a call like a read, but never repeats it. If the call succeeds after that, undo is
// called, unless it is nil.
func (s scope) once(name string, call, undo func() nvml.Return) nvml.Return {
	// A program that has just waited for a read must still end within its grace period.
	checks := changeChecks
	if s.gpu == eventSets && s.tracker.has(isAbandoned) {
		checks = 1
	}

	returned, work := s.start(call)
	ret, answered := s.await(returned, work, checks)
	s.tracker.record(Result{name, ret})
	if answered {
		return ret
	}

	end := s.abandon(name)
	go func() {
		defer end()
		late := <-returned
		if late == nvml.SUCCESS && undo != nil {
			late = undo()
		}
		if late != nvml.SUCCESS {
			klog.Background().Error(late, "A call to NVML has failed after a hang", "call", name)
		}
	}()
	return inventory.NoAnswer
}
