package exporter

import (
	"testing"
	"time"

	"apportion.dev/apportion/pkg/metrics/gpumetrics"
)

func TestAMachineWithoutGPUsHasNoProblem(t *testing.T) {
	for _, hasGPUs := range []bool{false, true} {
		e := New(Options{HasGPUs: func() bool { return hasGPUs }})
		now := time.Now()
		e.Update(gpumetrics.Sample{Time: now, Problem: "the NVIDIA driver is not loaded"})

		if p := e.current.Load(); (p.problem != "") != hasGPUs || p.taken.Equal(now) == hasGPUs {
			t.Errorf("with GPUs: %t; the problem is %q, and the sample is from %s", hasGPUs, p.problem, p.taken)
		}
	}
}
