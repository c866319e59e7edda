//go:build linux && cgo

package nvmlcalls

import (
	"os"
	"testing"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/fake/fakegpu"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// stuckSet is an event set whose calls wait for a test. The fake's watch files, which stops the
// clock of testing/synctest.
type stuckSet struct {
	nvml.EventSet
	events chan uint64
	freed  chan struct{}
}

func (s stuckSet) Wait(uint32) (nvml.EventData, nvml.Return) {
	return nvml.EventData{EventData: <-s.events}, nvml.SUCCESS
}

func (s stuckSet) Free() nvml.Return {
	s.freed <- struct{}{}
	return nvml.SUCCESS
}

func TestAnEventSetThatHangsLosesNoEventAndIsFreedAfterItsLastCall(t *testing.T) {
	withRig(t, func(r rig) {
		stuck := stuckSet{events: make(chan uint64), freed: make(chan struct{}, 2)}
		set := &eventSet{EventSet: stuck, tracker: r.Tracker, gpu: eventSets}
		var event nvml.EventData
		wait := func() (ret nvml.Return) {
			event, ret = set.Wait(1000)
			return ret
		}

		r.takes(2, nvml.ERROR_TIMEOUT, wait)
		r.takes(2, nvml.ERROR_TIMEOUT, wait)
		stuck.events <- 119
		r.takes(0, nvml.SUCCESS, wait)
		if event.EventData != 119 {
			r.Errorf("the event is %+v", event)
		}

		r.takes(2, nvml.ERROR_TIMEOUT, wait)
		r.takes(20, inventory.NoAnswer, set.Free)
		if len(stuck.freed) != 0 {
			r.Error("the set was freed during a Wait")
		}

		stuck.events <- 0
		time.Sleep(time.Minute)
		if len(stuck.freed) != 1 || len(r.Hung()) != 0 {
			r.Errorf("the set was freed %d times, and %v still hang", len(stuck.freed), r.Hung())
		}
	})
}

func TestOnlyOneEventSetIsCreatedDuringAHang(t *testing.T) {
	withRig(t, func(r rig) {
		create := func() nvml.Return {
			_, ret := r.lib.EventSetCreate()
			return ret
		}
		r.must(r.machine.CountCalls())
		r.must(r.machine.Stall("", "nvmlEventSetCreate", fakegpu.Forever))
		r.takes(20, inventory.NoAnswer, create)
		r.takes(0, inventory.NoAnswer, create)

		r.heal()
		calls, err := r.machine.Calls(os.Getpid())
		if err != nil || calls["nvmlEventSetCreate"] != 1 || calls["nvmlEventSetFree"] != 1 {
			r.Errorf("the calls are %v, %v", calls, err)
		}
	})
}

// Otherwise the waits would add up to more than the exporter's grace period.
func TestAnEventSetIsGivenUpSoonerOnceAReadHangs(t *testing.T) {
	withRig(t, func(r rig) {
		r.must(r.machine.HoldSharedLock())
		r.takes(20, inventory.NoAnswer, nameOf(r.t4))
		r.takes(5, inventory.NoAnswer, func() nvml.Return { return code(r.lib.EventSetCreate()) })
	})
}
