package inventory

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"github.com/NVIDIA/go-nvml/pkg/nvml/mock"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// channelSet is an event set with events of its own.
type channelSet struct {
	*mock.EventSet
	events chan nvml.EventData
}

// registry knows which event sets the GPUs of a library are registered with.
type registry struct {
	mu      sync.Mutex
	events  map[string]chan nvml.EventData
	failing map[string]nvml.Return
	// undefined are the sets that a failure left undefined and that are not freed yet.
	undefined map[nvml.EventSet]bool
}

// registered makes the library's GPUs report to the sets that they are registered with.
func registered(t *testing.T, lib *fakeLibrary) *registry {
	r := &registry{events: map[string]chan nvml.EventData{}, failing: map[string]nvml.Return{}, undefined: map[nvml.EventSet]bool{}}
	lib.EventSetCreateFunc = func() (nvml.EventSet, nvml.Return) {
		set := &channelSet{EventSet: &mock.EventSet{}, events: make(chan nvml.EventData, 4096)}
		set.WaitFunc = func(uint32) (nvml.EventData, nvml.Return) {
			r.mu.Lock()
			if r.undefined[set] {
				t.Error("waits on an event set that is undefined")
			}
			r.mu.Unlock()
			select {
			case event := <-set.events:
				return event, nvml.SUCCESS
			default:
				return nvml.EventData{}, nvml.ERROR_TIMEOUT
			}
		}
		set.FreeFunc = func() nvml.Return {
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.undefined, set)
			return nvml.SUCCESS
		}
		return set, nvml.SUCCESS
	}
	for _, dev := range lib.devices {
		uuid, _ := dev.GetUUID()
		dev.RegisterEventsFunc = func(_ uint64, set nvml.EventSet) nvml.Return {
			r.mu.Lock()
			defer r.mu.Unlock()
			if ret := r.failing[uuid]; ret != nvml.SUCCESS {
				r.undefined[set] = true
				return ret
			}
			r.events[uuid] = set.(*channelSet).events
			return nvml.SUCCESS
		}
	}
	return r
}

// raise reports an XID in a GPU instance. It fails if nobody listens to the GPU.
func (r *registry) raise(t *testing.T, uuid string, xid uint64, instance uint32) {
	t.Helper()
	r.mu.Lock()
	events := r.events[uuid]
	r.mu.Unlock()
	select {
	case events <- nvml.EventData{EventType: nvml.EventTypeXidCriticalError, EventData: xid, GpuInstanceId: instance}:
	case <-time.After(time.Second):
		t.Errorf("nobody listens to GPU %s", uuid)
	}
}

// expectXIDs compares the XIDs of the GPUs, without their times.
func expectXIDs(t *testing.T, n *NVML, want ...[]XID) {
	t.Helper()
	time.Sleep(time.Second) // An Xid may take that long.
	synctest.Wait()
	var got [][]XID
	for _, gpu := range snapshot(t, n).GPUs {
		got = append(got, gpu.XIDs)
	}
	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(XID{}, "First", "Last")); diff != "" {
		t.Errorf("XIDs (-want +got):\n%s", diff)
	}
}

func TestAGPUThatCannotBeListenedToSilencesNoOtherAndIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lib := newFakeLibrary(plainGPU(uuid0, "00000000:07:00.0"), plainGPU(uuid1, "00000000:3B:00.0"))
		sets := registered(t, lib)
		sets.failing[uuid0] = nvml.ERROR_UNKNOWN
		n := NewNVML(Options{Library: lib, SysFS: sysFS()})
		w := watch(t, n)
		w.expect(t, "at start", report01)
		sets.raise(t, uuid1, 48, noInstance)
		expectXIDs(t, n, nil, []XID{{Code: 48, Count: 1}})
		sets.mu.Lock()
		if len(sets.undefined) > 0 {
			t.Errorf("%d undefined event sets were not freed", len(sets.undefined))
		}
		sets.failing[uuid0] = nvml.SUCCESS
		sets.mu.Unlock()
		time.Sleep(10 * time.Second)
		synctest.Wait()
		sets.raise(t, uuid0, 95, noInstance)
		expectXIDs(t, n, []XID{{Code: 95, Count: 1}}, []XID{{Code: 48, Count: 1}})
		w.stop(t)
	})
}

// Some drivers name instance 0 where there is none.
func TestAnXIDWithAnInstanceIsTheGPUsIfItIsNotInMIGMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		partitioned := migGPU(nvml.DEVICE_MIG_ENABLE, nil, nil)
		lib := newFakeLibrary(partitioned, plainGPU(uuid1, "00000000:3B:00.0"))
		sets := registered(t, lib)
		n := NewNVML(Options{Library: lib, SysFS: sysFS()})
		w := watch(t, n)
		w.expect(t, "at start", report01)
		sets.raise(t, uuid0, 94, 0)
		sets.raise(t, uuid1, 94, 0)
		expectXIDs(t, n, []XID{{Code: 94, GPUInstance: new(0), Count: 1}}, []XID{{Code: 94, Count: 1}})
		w.stop(t)
	})
}

func TestAStreamOfEqualXIDsIsReportedOnceAndCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lib := newFakeLibrary(plainGPU(uuid0, "00000000:07:00.0"))
		sets := registered(t, lib)
		n := NewNVML(Options{Library: lib, SysFS: sysFS()})
		w := watch(t, n)
		w.expect(t, "at start", report0)
		for range 2000 {
			sets.raise(t, uuid0, 13, noInstance)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(10 * time.Second)
		// The first fetch is reported when it begins and when it is over, and the rest with the poll.
		if synctest.Wait(); len(w.reports) < 2 || len(w.reports) > 4 {
			t.Errorf("there are %d reports", len(w.reports))
		}
		expectXIDs(t, n, []XID{{Code: 13, Count: 2000}})
		w.stop(t)
	})
}

func TestWhatAGPUAsksForIsReadWithoutWaitingForThePoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wants = uint64(nvml.EventTypeGpuRecoveryAction)
		gpu := plainGPU(uuid0, "00000000:07:00.0")
		gpu.GetSupportedEventTypesFunc = func() (uint64, nvml.Return) { return wants, nvml.SUCCESS }
		lib := newFakeLibrary(gpu)
		gpu.RegisterEventsFunc = func(types uint64, _ nvml.EventSet) nvml.Return {
			if types != wants {
				t.Errorf("listens to the events %#x, want %#x", types, wants)
			}
			return nvml.SUCCESS
		}
		w := watch(t, NewNVML(Options{Library: lib, SysFS: sysFS(), PollInterval: time.Hour}))
		w.expect(t, "at start", report0)
		gpu.GetFieldValuesFunc = func(values []nvml.FieldValue) nvml.Return {
			for i := range values {
				values[i].Value[0] = byte(nvml.GPU_RECOVERY_ACTION_GPU_RESET)
			}
			return nvml.SUCCESS
		}
		lib.events <- nvml.EventData{EventType: wants}
		time.Sleep(1100 * time.Millisecond)
		w.expect(t, "after the event", report0)
		w.stop(t)
	})
}
