package fakegpu

import (
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/notsupported"
)

// recheckPeriod is how often a waiting set looks at the machine without being notified; it
// serves file systems that do not report changes.
const recheckPeriod = time.Second

// eventSet waits for events of the GPUs registered with it. It must be freed.
type eventSet struct {
	notsupported.EventSet
	lib   *library
	freed chan struct{}

	mu sync.Mutex
	// types are the registered event types by GPU.
	types map[string]uint64
	// last is the sequence number of the last event that was looked at.
	last uint64
	// joined is true once the set uses the library's bell.
	joined bool
}

func newEventSet(l *library, last uint64) *eventSet {
	return &eventSet{lib: l, freed: make(chan struct{}), types: map[string]uint64{}, last: last}
}

func (v gpuView) GetSupportedEventTypes() uint64 {
	types := uint64(nvml.EventTypeSingleBitEccError | nvml.EventTypeDoubleBitEccError | nvml.EventTypePState |
		nvml.EventTypeXidCriticalError | nvml.EventTypeClock)
	if v.product.MIG != nil {
		types |= nvml.EventMigConfigChange
	}
	if v.hasRecoveryAction() {
		types |= nvml.EventTypeGpuRecoveryAction
	}
	return types
}

func (d device) RegisterEvents(types uint64, set nvml.EventSet) nvml.Return {
	v, ret := d.read("RegisterEvents")
	if ret != nvml.SUCCESS {
		return ret
	}
	s, ok := set.(*eventSet)
	switch {
	case !ok || types == 0:
		return nvml.ERROR_INVALID_ARGUMENT
	case types&^v.GetSupportedEventTypes() != 0:
		return nvml.ERROR_NOT_SUPPORTED
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.types[d.uuid] |= types
	return nvml.SUCCESS
}

// next takes the oldest event that was registered for.
func (s *eventSet) next() (nvml.EventData, nvml.Return) {
	st, err := s.lib.machine.store.read()
	st, ret := s.lib.check("nvmlEventSetWait", st, err)
	if ret != nvml.SUCCESS {
		return nvml.EventData{}, ret
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range st.Events {
		if e.Sequence <= s.last {
			continue
		}
		s.last = e.Sequence
		if s.types[e.UUID]&e.Type == 0 {
			continue
		}
		return nvml.EventData{
			Device: s.lib.device(e.UUID), EventType: e.Type, EventData: e.Data,
			GpuInstanceId: e.GPUInstance, ComputeInstanceId: e.ComputeInstance,
		}, ret
	}
	return nvml.EventData{}, nvml.ERROR_TIMEOUT
}

// Wait gives the next event, or ERROR_TIMEOUT after the given milliseconds. It wakes for events
// that other processes raise. On a lost GPU, it only times out.
func (s *eventSet) Wait(timeoutMilliseconds uint32) (nvml.EventData, nvml.Return) {
	if _, ret := s.lib.read("nvmlEventSetWait"); ret != nvml.SUCCESS {
		return nvml.EventData{}, ret
	}

	// A set that never waits needs no inotify, which would stop the clock of testing/synctest.
	if timeoutMilliseconds == 0 {
		return s.next()
	}
	if ret := s.join(); ret != nvml.SUCCESS {
		return nvml.EventData{}, ret
	}

	timeout := time.NewTimer(time.Duration(timeoutMilliseconds) * time.Millisecond)
	defer timeout.Stop()
	recheck := time.NewTicker(recheckPeriod)
	defer recheck.Stop()
	for {
		changed := s.lib.changes.Next()
		if e, ret := s.next(); ret != nvml.ERROR_TIMEOUT {
			return e, ret
		}
		select {
		case <-changed:
		case <-recheck.C:
		case <-s.freed:
			return nvml.EventData{}, nvml.ERROR_UNINITIALIZED
		case <-timeout.C:
			return s.next()
		}
	}
}

// join has the bell ring for the set, until it is freed.
func (s *eventSet) join() nvml.Return {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.freed:
		return nvml.ERROR_UNINITIALIZED
	default:
	}

	if !s.joined && s.lib.changes.Join(s.lib.machine.store.path()) != nil {
		return nvml.ERROR_UNKNOWN
	}
	s.joined = true
	return nvml.SUCCESS
}

// Free ends the set and every Wait on it.
func (s *eventSet) Free() nvml.Return {
	// The set is also freed if the machine is gone, so that nothing watches its folder.
	_, _ = s.lib.enter("", "nvmlEventSetFree")

	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.freed:
		return nvml.ERROR_UNINITIALIZED
	default:
	}
	close(s.freed)
	if s.joined && s.lib.changes.Leave() != nil {
		return nvml.ERROR_UNKNOWN
	}
	return nvml.SUCCESS
}
