package node

import (
	"context"
	"errors"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/klog/v2/ktesting"

	"apportion.dev/apportion/pkg/ownership"
)

func TestTheLastOwnersAreKeptWhileRecordsCannotBeRead(t *testing.T) {
	held := []ownership.Owner{{
		Device: ownership.Device{Driver: "gpu.apportion.dev", Pool: "node-a", Name: "gpu-0"},
		Claim:  ownership.ClaimRef{Namespace: "team", Name: "claim", UID: "c1"}, Request: "gpu",
	}}
	var failing error
	o := New(Options{
		NodeName: "node-a", Client: fake.NewSimpleClientset(), Socket: filepath.Join(t.TempDir(), "s"),
		Held: func() ([]ownership.Owner, error) { return held, failing },
	})
	o.said = true // The time for the first answer is over.
	_, ctx := ktesting.NewTestContext(t)
	if !o.update(ctx) || len(o.server.Snapshot().Owners) != 1 {
		t.Fatalf("owners are %+v, want one", o.server.Snapshot().Owners)
	}
	held, failing = nil, errors.New("input/output error")
	if o.update(ctx) {
		t.Error("it is not tried again")
	}
	if s := o.server.Snapshot(); len(s.Owners) != 1 || !strings.Contains(s.Problem, "records: input/output error") {
		t.Errorf("owners are %+v with problem %q, want the last one and why", s.Owners, s.Problem)
	}
}

func TestNothingIsSaidAtTheStartWhilePodsAreMissing(t *testing.T) {
	o := New(Options{
		NodeName: "node-a", Client: fake.NewSimpleClientset(),
		Held: func() ([]ownership.Owner, error) { return []ownership.Owner{}, nil },
	})
	_, ctx := ktesting.NewTestContext(t)
	o.update(ctx)
	if generation := o.server.Snapshot().Generation; generation != 0 {
		t.Errorf("generation %d was published, want none", generation)
	}
}

func TestAChangeIsPublishedAtOnceAndTheRestOfItsBurstTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int32
		o := New(Options{
			NodeName: "node-a", Client: fake.NewSimpleClientset(),
			Socket: "/dev/null/none", // A listener would stop synctest's clock.
			Held:   func() ([]ownership.Owner, error) { reads.Add(1); return nil, nil },
		})
		_, ctx := ktesting.NewTestContext(t)
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		go o.Run(ctx)
		time.Sleep(time.Second)
		reads.Store(0)
		for range 10 {
			o.Changed()
			synctest.Wait()
		}
		atOnce := reads.Load()
		time.Sleep(25 * time.Millisecond)
		synctest.Wait()
		if all := reads.Load(); atOnce != 1 || all != 2 {
			t.Errorf("records were read %d times at once and %d in all, want 1 and 2", atOnce, all)
		}
	})
}
