package prepare

import (
	"context"
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/NVIDIA/go-nvml/pkg/nvml"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

func (n *node) setNotReady(device, reason string) {
	n.change(device, func(d *devicemodel.Device) { d.NotReady = reason })
}

// specThatStays cannot be removed.
type specThatStays struct{ *fakeSpecs }

func (specThatStays) Remove(types.UID) error { return os.ErrPermission }

func TestADrainPutsOffOnlyWhatNeedsTheGPU(t *testing.T) {
	for name, test := range map[string]struct {
		removal   error
		specStays bool
		ends      bool
	}{
		"NVML cannot reach the partition": {removal: errors.New("no compute instance fills it"), ends: true},
		"a process uses the partition":    {removal: nvml.ERROR_IN_USE},
		"the spec cannot be removed":      {specStays: true},
	} {
		n := newMIGNode(t, t.TempDir())
		n.mustPrepare(t, claim("1", result(firstHalf)))
		n.setNotReady(firstHalf, string(fleet.GPUDrained))
		n.Partitions = failingRemoval{n.mig, test.removal}
		if test.specStays {
			n.Specs = specThatStays{n.specs}
		}

		if err := n.Unprepare(t.Context(), "1"); (err == nil) != test.ends {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestOnlyAdminAccessGetsADrainedGPU(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.setNotReady("gpu-a", string(fleet.GPUDrained))
	_, err := n.Prepare(t.Context(), claim("1", result("gpu-a")))
	wantError(t, err, "was drained")

	admin := result("gpu-a")
	admin.AdminAccess = new(true)
	n.mustPrepare(t, claim("2", admin))
}

func TestRetriesKeepOneLeftoverAndReportTheRealClaim(t *testing.T) {
	dir := t.TempDir()
	n := newMIGNode(t, dir)
	n.mustPrepare(t, claim("1", result(firstHalf)))
	n.setNotReady(firstHalf, devicemodel.TaintValueNVMLNotAnswering)
	record, err := os.ReadFile(n.store.path("1", Prepared))
	must(t, err)

	for range 3 {
		// A plugin that is killed before it removes the record leaves it behind like this.
		must(t, os.WriteFile(n.store.path("1", Prepared), record, 0o600))
		must(t, n.Unprepare(t.Context(), "1"))
	}
	if files := recordFiles(t, dir); len(files) != 1 || files[0] == "1.preparing.json" {
		t.Errorf("the records are %q", files)
	}

	var reported []ClaimRef
	n.Repaired = func(claim ClaimRef, _ string) { reported = append(reported, claim) }
	n.setNotReady(firstHalf, "")
	must(t, n.Finish(t.Context()))
	if left := slices.Concat(n.mig.list(), recordFiles(t, dir)); len(left) > 0 || !slices.Equal(reported, []ClaimRef{{"team", "claim-1", "1"}}) {
		t.Errorf("%q is left, after repairs of %v", left, reported)
	}
}

// Up to 0.12.0, the whole record of the claim was kept.
func TestAKeptRecordOfAnEarlierReleaseHoldsUpOnlyItsGPU(t *testing.T) {
	for name, next := range map[string]func(*node) error{
		"a start": func(n *node) error { return n.Reconcile(t.Context()) },
		"the claim's next pod": func(n *node) error {
			_, err := n.Prepare(t.Context(), claim("1", share("gpu-b", "s", "1Gi")))
			return err
		},
	} {
		n := newMIGNode(t, t.TempDir())
		n.mustPrepare(t, claim("1", result(firstHalf), result("gpu-b")))
		must(t, os.Rename(n.store.path("1", Prepared), n.store.path("1", Preparing)))
		n.setNotReady(firstHalf, devicemodel.TaintValueNVMLNotAnswering)
		// The call that hangs has the GPU's lock.
		unlock, err := n.gpus.lock(t.Context(), []string{"GPU-a"})
		must(t, err)

		must(t, next(n))
		n.mustPrepare(t, claim("2", share("gpu-b", "t", "1Gi")))
		unlock()

		n.setNotReady(firstHalf, "")
		must(t, n.Finish(t.Context()))
		if left := n.mig.list(); len(left) > 0 {
			t.Errorf("after %s, %q is left", name, left)
		}
	}
}

// endlessDaemons is a supervisor whose daemons cannot end. If it is deaf, it does not even drop their users.
type endlessDaemons struct {
	*fakeCompute
	deaf bool
}

func (e endlessDaemons) Release(ctx context.Context, gpu string, claim types.UID) (err error) {
	if !e.deaf {
		err = e.fakeCompute.Release(ctx, gpu, claim)
	}
	<-ctx.Done()
	return errors.Join(err, ctx.Err())
}

func TestAPodDoesNotWaitForTheMPSDaemonOfAnUnreachableGPU(t *testing.T) {
	for _, test := range []struct{ lost, deaf, ends bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		synctest.Test(t, func(t *testing.T) {
			n := newNode(t, t.TempDir())
			n.mustPrepare(t, configured(claim("1", share("gpu-a", "s", "1Gi")), config(fromClaim, "GPUConfig", `"sharing":{"mps":{"enforcement":"Required"}}`)))
			n.change("gpu-a", func(d *devicemodel.Device) { d.Health.Unusable = test.lost })
			n.Compute = endlessDaemons{n.mps, test.deaf}

			if err := n.Unprepare(t.Context(), "1"); (err == nil) != test.ends {
				t.Errorf("%+v: the error is %v", test, err)
			}
		})
	}
}

func TestTheFirstPodAfterADrainStarts(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result(firstHalf)))
	n.setNotReady(firstHalf, "GPUDrained")
	n.Partitions = failingRemoval{n.mig, errors.New("no compute instance fills it")}
	must(t, n.Unprepare(t.Context(), "1"))

	// The drain ends, and a pod that was waiting is bound before the next cleanup.
	n.setNotReady(firstHalf, "")
	n.Partitions = n.mig
	n.mustPrepare(t, claim("2", result("gpu-a")))
}

func TestARetryDuringAReleaseNamesTheRelease(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	released := &inventory.DriverError{Problem: "the NVIDIA driver was given back"}
	n.change(firstHalf, func(d *devicemodel.Device) { d.Changing, d.Problem = true, released.Problem })
	n.mig.failEnsure = released
	n.Partitions = failingRemoval{n.mig, released}

	for range 2 {
		_, err := n.Prepare(t.Context(), claim("1", result(firstHalf)))
		wantError(t, err, released.Problem)
	}
}

func TestAPodBehindAClaimThatCannotBeUnpreparedNeedsAnotherGPU(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result(firstHalf)))
	n.Partitions = failingRemoval{n.mig, nvml.ERROR_IN_USE}
	wantError(t, n.Unprepare(t.Context(), "1"), "undo create the partition")

	n.setNotReady(firstHalf, string(fleet.CleanupFailed))
	if _, err := n.Prepare(t.Context(), claim("2", result(firstHalf))); !errors.Is(err, ErrCleanupFailed) {
		t.Errorf("the error is %v", err)
	}
}
