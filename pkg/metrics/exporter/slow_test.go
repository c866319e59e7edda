package exporter

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/metrics/gpumetrics"
	"apportion.dev/apportion/pkg/ownership"
)

// slowReader takes some time for each reading, and has the owners change meanwhile.
type slowReader struct {
	runner *runner
	busy   time.Duration
}

func (s *slowReader) Read(_ context.Context, _ inventory.Node, now time.Time) gpumetrics.Sample {
	time.Sleep(3 * time.Second)
	s.busy += 3 * time.Second
	s.runner.signal()
	return gpumetrics.Sample{Time: now}
}

type noOwners struct{ Owners }

func (noOwners) Current() (ownership.Snapshot, error) { return ownership.Snapshot{}, nil }
func (noOwners) Errors() uint64                       { return 0 }

type steadySource struct{ Source }

func (steadySource) AwaitResume(context.Context) {}
func (steadySource) SetReopenWanted(bool)        {}

func TestTheExporterRestsAfterASlowReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &runner{exporter: New(Options{Interval: 5 * time.Second}), source: steadySource{}, owners: noOwners{}, wake: make(chan struct{}, 1)}
		reader := &slowReader{runner: r}
		r.reader = reader
		r.node.Store(&inventory.Node{})

		ctx, cancel := context.WithTimeout(t.Context(), 81*time.Second)
		defer cancel()
		if err := r.loop(ctx); err != nil || reader.busy != 30*time.Second {
			t.Errorf("it read for %s of ten rounds of eight seconds, and ended with %v", reader.busy, err)
		}
	})
}
