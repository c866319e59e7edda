package prepare

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// The call waited for the API server while the pod was deleted.
func TestAStalePrepareThatEndsAfterUnprepareLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	n := newNode(t, dir)
	waits, goesOn := make(chan struct{}), make(chan struct{})
	resolve := n.Resolve
	n.Resolve = func(device string) (devicemodel.Device, bool) {
		waits <- struct{}{}
		<-goesOn
		return resolve(device)
	}
	stale := make(chan error, 1)
	go func() { _, err := n.Prepare(context.Background(), claim("1", result("gpu-a"))); stale <- err }()
	<-waits
	if err := n.Unprepare(t.Context(), "1"); err != nil {
		t.Fatal(err)
	}
	close(goesOn)
	if err := <-stale; !errors.Is(err, errUnprepared) {
		t.Errorf("the stale call gave %v", err)
	}
	if files := recordFiles(t, dir); len(files) != 0 || n.specs.of("1") != nil {
		t.Errorf("left the records %q and the spec %q", files, n.specs.of("1"))
	}
	// The next pod may use the same claim.
	n.Resolve = resolve
	n.mustPrepare(t, claim("1", result("gpu-a")))
}

func TestUnpreparesAreForgottenOnceNoCallCanBeOlder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u unprepares
		call := Arrived(t.Context())
		time.Sleep(time.Second)
		u.note("1")
		u.note("3")
		later := Arrived(t.Context())
		if !u.overtook(Arrived(call), "1") || u.overtook(later, "1") || u.overtook(call, "2") {
			t.Error("the wrong calls are stale")
		}
		time.Sleep(longestCall + time.Second)
		u.note("2")
		if len(u.last) != 1 {
			t.Errorf("remembers %v, want claim 2 alone", u.last)
		}
	})
}

func TestAClaimIsReleasedOnlyIfNobodyWantsItThen(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result("gpu-a")))
	away := errors.New("the API server is away")
	for _, test := range []struct {
		unwanted, want bool
		err            error
	}{{false, false, nil}, {true, false, away}, {true, true, nil}} {
		released, err := n.Release(t.Context(), "1", func(context.Context) (bool, error) { return test.unwanted, test.err })
		if released != test.want || !errors.Is(err, test.err) {
			t.Errorf("released: %t, %v; want %t, %v", released, err, test.want, test.err)
		}
		if kept := n.specs.of("1") != nil; kept == test.want {
			t.Errorf("the claim has a spec: %t", kept)
		}
	}
	// The kubelet comes later.
	if err := n.Unprepare(t.Context(), "1"); err != nil {
		t.Error(err)
	}
	n.mustPrepare(t, claim("2", result("gpu-a")))
}
