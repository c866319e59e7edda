package gpumetrics

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/health"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Window is the time that [Count.Recent] covers, as by default in dcgm-exporter.
const Window = 5 * time.Minute

// tally counts what happens to a GPU.
type tally struct {
	counts []Count
	// recent is what happened within the Window, the oldest first.
	recent []occurrence
}

type occurrence struct {
	of    string
	times uint64
	at    time.Time
}

// edit returns the count of something in a copy, as the previous counts may be in use.
func (t *tally) edit(of string, now time.Time) *Count {
	t.counts = slices.Clone(t.counts)
	i := slices.IndexFunc(t.counts, func(c Count) bool { return c.Of == of })
	if i < 0 {
		i = len(t.counts)
		t.counts = append(t.counts, Count{Of: of, First: now})
	}
	return &t.counts[i]
}

// happened notes what is recent for the length of the Window.
func (t *tally) happened(of string, times uint64, now time.Time) {
	t.edit(of, now).Recent += times
	t.recent = append(t.recent, occurrence{of, times, now})
}

// forget ends what is no longer recent.
func (t *tally) forget(now time.Time) {
	for len(t.recent) > 0 && now.Sub(t.recent[0].at) >= Window {
		t.edit(t.recent[0].of, now).Recent -= t.recent[0].times
		t.recent = t.recent[1:]
	}
}

// thisBoot stands for the boot of the machine, which a process does not outlive.
const thisBoot = "this"

// xidState is what is remembered about a GPU's critical errors.
type xidState struct {
	// reports says whether the GPU reports them, nil before it was asked.
	reports *bool
	// heard are those that were counted.
	heard  []inventory.XID
	tally  tally
	health health.Record
}

// hear takes the errors of a GPU as the inventory has them now.
func (s *xidState) hear(gpu *inventory.GPU, driverVersion string, now time.Time) {
	s.tally.forget(now)
	for _, xid := range gpu.XIDs {
		times := xid.Count
		for _, before := range s.heard {
			if before.Code == xid.Code && ptr.Equal(before.GPUInstance, xid.GPUInstance) {
				times -= before.Count
			}
		}
		if times > 0 {
			code := strconv.Itoa(xid.Code)
			s.tally.edit(code, now).Times += times
			s.tally.happened(code, times, now)
		}
	}
	s.heard = gpu.XIDs
	s.health = health.Step(s.health, health.Facts{GPU: gpu, DriverVersion: driverVersion, BootID: thisBoot}, now)
}

// lastXID is the last error that nothing has cured, or 0. A GPU that is lost cannot be
// asked whether it reports any, but may have done so.
func (r *reading) lastXID() (float64, nvml.Return) {
	s := &r.state.xids
	if s.reports == nil && r.reachable() {
		types, ret := r.dev.GetSupportedEventTypes()
		if ret != nvml.SUCCESS {
			return 0, ret
		}
		s.reports = new(types&nvml.EventTypeXidCriticalError != 0)
	}
	if last := s.health.LastXID(); last > 0 {
		return float64(last), nvml.SUCCESS
	}
	if !ptr.Deref(s.reports, false) {
		return 0, nvml.ERROR_NOT_SUPPORTED
	}
	return 0, nvml.SUCCESS
}

// countXIDs is 0 if the GPU reports errors at all: [xidState.hear] has counted them.
func (r *reading) countXIDs() (float64, nvml.Return) {
	_, ret := r.lastXID()
	return 0, ret
}

// meaningOfXID is what dcgm-exporter has as err_msg.
func meaningOfXID(code float64) string { return cmp.Or(gpu.XidMeaning(int(code)), "unknown error") }

// clockEvents are the reasons for lower clocks (nvml.h) by dcgm-exporter's names.
var clockEvents = []struct {
	reason uint64
	name   string
}{
	{nvml.ClocksEventReasonGpuIdle, "gpu_idle"},
	{nvml.ClocksEventReasonApplicationsClocksSetting, "clocks_setting"},
	{nvml.ClocksEventReasonSwPowerCap, "power_cap"},
	{nvml.ClocksThrottleReasonHwSlowdown, "hw_slowdown"},
	{nvml.ClocksEventReasonSyncBoost, "sync_boost"},
	{nvml.ClocksEventReasonSwThermalSlowdown, "sw_thermal"},
	{nvml.ClocksThrottleReasonHwThermalSlowdown, "hw_thermal"},
	{nvml.ClocksThrottleReasonHwPowerBrakeSlowdown, "hw_power_brake"},
	{nvml.ClocksEventReasonDisplayClockSetting, "display_clocks"},
}

// sampleEvery is how often DCGM by default looks at why clocks are low, and counts the reasons.
const sampleEvery = 30 * time.Second

// clockState is what is remembered about why a GPU's clocks were lower: the reasons at the last
// reading, and all since the last sample.
type clockState struct {
	reasons, seen uint64
	sampled       time.Time
	tally         tally
}

// countClockEvents counts the reasons that were not there at the last reading, and in how many
// recent samples each was.
func (r *reading) countClockEvents() (float64, nvml.Return) {
	now, ret := r.clocksEventReasons()
	if ret != nvml.SUCCESS {
		return 0, ret
	}
	s := &r.state.clocks
	s.tally.forget(r.now)
	s.seen |= now
	due := r.now.Sub(s.sampled) >= sampleEvery
	for _, event := range clockEvents {
		if now&^s.reasons&event.reason != 0 {
			s.tally.edit(event.name, r.now).Times++
		}
		if due && s.seen&event.reason != 0 {
			s.tally.happened(event.name, 1, r.now)
		}
	}
	if s.reasons = now; due {
		s.seen, s.sampled = 0, r.now
	}
	return 0, nvml.SUCCESS
}
