package driver

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/record"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/mig"
	"apportion.dev/apportion/pkg/node/prepare"
)

// gatedSource holds each Snapshot until the test lets it go, while its gate is closed.
type gatedSource struct {
	Source
	closed  atomic.Bool
	waiting chan chan struct{}
}

func (s *gatedSource) Snapshot(ctx context.Context) (inventory.Node, error) {
	if s.closed.Load() {
		proceed := make(chan struct{})
		send(ctx, s.waiting, proceed)
		select {
		case <-proceed:
		case <-ctx.Done():
		}
	}
	return s.Source.Snapshot(ctx)
}

func TestAReadingThatIsAskedForDuringASlowOneFollowsIt(t *testing.T) {
	t.Parallel()
	r := newStoppedRig(t, nil, "t4")
	gate := &gatedSource{waiting: make(chan chan struct{}, 2)}
	r.wrap = func(source Source) Source {
		gate.Source = source
		return gate
	}
	r.start()
	r.published(1)

	gate.closed.Store(true)
	toLoop := r.active().toLoop
	toLoop <- follow.Due{}
	slow := <-gate.waiting
	toLoop <- follow.Due{}
	r.eventually("the loop has the request", func() bool { return len(toLoop) == 0 })

	close(slow)
	r.eventually("a second reading", func() bool { return len(gate.waiting) > 0 })
}

func TestThePartitionWatcherSleepsThroughAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Hour)
		defer cancel()
		looks := 0
		toLoop := make(chan follow.Event, 10)
		w := &partitionWatcher{
			view: current.New(follow.View{Node: inventory.Node{GPUs: []inventory.GPU{{UUID: "a"}}}}), toLoop: toLoop,
			events: &eventRecorder{recorder: &record.FakeRecorder{}},
			now: func() time.Time {
				if looks++; looks > 100 {
					t.Fatal("it spins")
				}
				return time.Now()
			},
		}
		for range 3 {
			time.Sleep(time.Minute)
			w.history.Refused(&mig.RefusedError{GPU: "a"}, time.Now())
		}

		w.run(ctx)
		if len(toLoop) != 2 {
			t.Errorf("it reported %d changes, want the start and the end of the pause", len(toLoop))
		}
	})
}

func TestOneClaimThatIsBeingPreparedBlocksTheNode(t *testing.T) {
	for preparing := range int32(2) {
		r := &nodeReporter{preparing: func() int32 { return preparing }, records: func() ([]*prepare.Record, error) { return nil, nil }}
		if got := r.claimants(); len(got) != int(preparing) {
			t.Errorf("while %d claims are being prepared, the blockers are %q", preparing, got)
		}
	}
}
