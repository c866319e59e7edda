package exporter

import (
	"maps"
	"testing"

	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
)

// idleByClaim is what a scrape says of how long claims have been idle.
func (r *rig) idleByClaim() map[string]float64 {
	r.t.Helper()
	families, err := r.Gather()
	if err != nil {
		r.t.Fatal(err)
	}
	seconds := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if f.GetName() == "apportion_idle_seconds" && l.GetName() == "claim" {
					seconds[l.GetValue()] = m.GetGauge().GetValue()
				}
			}
		}
	}
	return seconds
}

func TestWhoIsIdle(t *testing.T) {
	type processes = map[string]*float64 // by container
	type owners = []ownership.Owner
	type seconds = map[string]float64
	alone, slice := owners{whole(0, "a", "a")}, owners{partition(0, 1, "1g.10gb", "a", 0.125, "a")}
	shares := owners{share(0, "a", 0.25, "a"), share(0, "b", 0.5, "b")}
	observer := share(0, "observer", 0, "observer")
	observer.AdminAccess = true
	for name, test := range map[string]struct {
		owners    owners
		busy      *float64
		decoder   float64
		processes processes
		want      seconds
	}{
		"a GPU with a model loaded":           {owners: alone, busy: new(0.0), processes: processes{"a": new(0.0)}, want: seconds{"a": 30}},
		"a GPU just under the limit":          {owners: alone, busy: new(0.04), processes: processes{"a": nil}, want: seconds{"a": 30}},
		"a GPU at the limit":                  {owners: alone, busy: new(0.05), processes: processes{"a": nil}, want: seconds{"a": 0}},
		"a GPU whose processes are hidden":    {owners: alone, busy: new(0.9), want: seconds{"a": 0}},
		"a GPU that decodes video":            {owners: alone, busy: new(0.01), decoder: 60, processes: processes{"a": new(0.01)}, want: seconds{"a": 0}},
		"admin access holds nothing":          {owners: owners{whole(0, "a", "a"), observer}, busy: new(0.0), want: seconds{"a": 30}},
		"a claim without a pod":               {owners: owners{whole(0, "a")}, busy: new(0.0), want: seconds{"a": 30}},
		"a share beside a busy one":           {owners: shares, busy: new(0.9), processes: processes{"a": new(0.0), "b": new(0.9)}, want: seconds{"a": 30, "b": 0}},
		"a share without a process":           {owners: shares, busy: new(0.9), processes: processes{"b": nil}, want: seconds{"a": 30}},
		"a share is judged by its own size":   {owners: shares, busy: new(0.04), processes: processes{"a": new(0.02), "b": new(0.02)}, want: seconds{"a": 0, "b": 30}},
		"unmeasured shares of a busy GPU":     {owners: shares, busy: new(0.9), processes: processes{"a": nil, "b": nil}, want: seconds{}},
		"unmeasured shares of an idle GPU":    {owners: shares, busy: new(0.0), processes: processes{"a": nil, "b": nil}, want: seconds{"a": 30, "b": 30}},
		"shares of a busy GPU, no process":    {owners: shares, busy: new(0.35), want: seconds{}},
		"shares of an idle GPU, no process":   {owners: shares, busy: new(0.0), want: seconds{"a": 30, "b": 30}},
		"a process of an unknown container":   {owners: shares, busy: new(0.9), processes: processes{"": new(0.9)}, want: seconds{}},
		"a partition at rest":                 {owners: slice, busy: new(0.04), processes: processes{"a": nil}, want: seconds{"a": 30}},
		"a partition that decodes video":      {owners: slice, busy: new(0.01), decoder: 60, processes: processes{"a": nil}, want: seconds{"a": 0}},
		"a partition at work":                 {owners: slice, busy: new(0.5), processes: processes{"a": nil}, want: seconds{"a": 0}},
		"an unmeasured partition":             {owners: slice, processes: processes{"a": nil}, want: seconds{}},
		"an unmeasured partition, no process": {owners: slice, want: seconds{"a": 30}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.owners(0, append(owners{}, test.owners...)...)
			devices := []gpumetrics.Device{gpu(0)}
			if test.owners[0].Device.IsPartition() {
				devices = append(devices, instance(devices[0], 1, "1g.10gb"))
			}
			d := &devices[len(devices)-1]
			d.SMUtil, d.VideoUtil = test.busy, test.decoder/100
			for container, busy := range test.processes {
				r.process(d, len(d.Processes)+1, container, 1, busy)
			}
			maps.DeleteFunc(r.containers, func(_ int, container string) bool { return container == "" })
			r.Update(sample(1, devices...))
			r.Update(sample(31, devices...))
			if got := r.idleByClaim(); !maps.Equal(got, test.want) {
				t.Errorf("idle for %v, want %v", got, test.want)
			}
		})
	}
}

func TestNoClientOfABusyMPSServerIsIdle(t *testing.T) {
	// A quarter is idle below 1.25 % of the GPU's time.
	for served, want := range map[float64]map[string]float64{0.01: {"a": 30, "b": 30}, 0.02: {}, 0.9: {}} {
		r, d := newRig(t), gpu(0)
		r.owners(0, share(0, "a", 0.25, "a"), share(0, "b", 0.25, "b"))
		r.process(&d, 1, "a", 1, new(0.0))
		r.process(&d, 2, "b", 1, new(0.0))
		r.process(&d, 3, "daemon", 1, &served)
		d.Processes[0].MPS, d.Processes[1].MPS, d.Processes[2].MPS = gpumetrics.MPSClient, gpumetrics.MPSClient, gpumetrics.MPSServer
		d.SMUtil = new(0.9)
		r.Update(sample(1, d))
		r.Update(sample(31, d))
		if got := r.idleByClaim(); !maps.Equal(got, want) {
			t.Errorf("with the server at %g: idle for %v, want %v", served, got, want)
		}
	}
}

func TestIdleTimeStartsAgain(t *testing.T) {
	r := newRig(t)
	rest, work, lost := gpu(0), gpu(0), gpu(0)
	rest.SMUtil, work.SMUtil, lost.Lost = new(0.0), new(0.8), true
	step := func(why string, second float64, d gpumetrics.Device, want map[string]float64) {
		t.Helper()
		r.Update(sample(second, d))
		if got := r.idleByClaim(); !maps.Equal(got, want) {
			t.Errorf("%s: idle for %v, want %v", why, got, want)
		}
	}
	r.owners(0, whole(0, "a", "a"))
	step("at first", 1, rest, map[string]float64{"a": 0})
	step("at rest", 21, rest, map[string]float64{"a": 20})
	step("at work", 22, work, map[string]float64{"a": 0})
	step("after work", 23, rest, map[string]float64{"a": 0})
	step("at rest again", 33, rest, map[string]float64{"a": 10})
	step("lost", 34, lost, nil)
	step("back", 35, rest, map[string]float64{"a": 0})
	step("after two minutes without a sample", 155, rest, map[string]float64{"a": 0})
	step("and then", 160, rest, map[string]float64{"a": 5})
	r.owners(161, whole(0, "b", "b"))
	step("the next holder", 162, rest, map[string]float64{"b": 0})
	r.owners(163)
	step("released", 164, rest, nil)
}
