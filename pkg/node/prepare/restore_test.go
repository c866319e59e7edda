package prepare

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/mps"
)

func TestOnlyRunningClaimsOfThisBootAreRestored(t *testing.T) {
	for name, test := range map[string]struct {
		before   func(*node)
		boot     string
		restored bool
	}{
		"a running claim":         {func(*node) {}, "boot-1", true},
		"a claim of another boot": {func(*node) {}, "boot-2", false},
		"another program's spec":  {func(n *node) { n.specs.notes["1"] = "" }, "boot-1", false},
		"an unprepared claim with a leftover": {func(n *node) {
			n.setNotReady(firstHalf, devicemodel.TaintValueNVMLNotAnswering)
			must(t, n.Unprepare(t.Context(), "1"))
		}, "boot-1", false},
		// That is the first step at which a crash could leave something of the claim undone.
		"an Unprepare that ended at the partition": {func(n *node) {
			n.Partitions = failingRemoval{n.mig, os.ErrClosed}
			wantError(t, n.Unprepare(t.Context(), "1"), "closed")
		}, "boot-1", false},
	} {
		dir := t.TempDir()
		n := newMIGNode(t, dir)
		n.mustPrepare(t, claim("1", result(firstHalf)))
		test.before(n)

		must(t, os.RemoveAll(filepath.Join(dir, recordsDir)))
		n.start(t, dir, test.boot)
		must(t, n.RestoreRecords())
		must(t, n.Reconcile(t.Context()))
		if records := recordFiles(t, dir); slices.Equal(records, []string{"1.json"}) != test.restored || (n.specs.of("1") != nil) != test.restored {
			t.Errorf("%s: the records are %q, and the spec is %q", name, records, n.specs.of("1"))
		}
	}
}

func TestARestoredReplicaKeepsTheDaemonsLimits(t *testing.T) {
	for name, read := range map[string]bool{"the GPUs are known": true, "the first reading is slow": false} {
		dir := t.TempDir()
		n := withReplicas(newNode(t, dir), 4, devicemodel.StrategyMPS, false)
		n.mustPrepare(t, claim("1", taking("gpu", "gpu-a", mpsReplica)))

		// A reset deletes the records, and the users and limits of MPS.
		must(t, os.RemoveAll(dir))
		clear(n.mps.users)
		n.start(t, dir, "boot-1")
		withReplicas(n, 4, devicemodel.StrategyMPS, false)
		if !read {
			clear(n.targets)
		}
		daemon := &singleUserCompute{fakeCompute: n.mps}
		n.Compute = daemon
		must(t, n.RestoreRecords())
		must(t, n.Reconcile(t.Context()))

		if want := (mps.Limits{Percent: 25, PinnedBytes: 10 << 30}); len(n.mps.list()) != 1 || daemon.limits != want {
			t.Errorf("%s: the daemon of %q has the limits %+v, want %+v", name, n.mps.list(), daemon.limits, want)
		}
	}
}
