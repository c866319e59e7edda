package prepare

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/cdi"
)

func TestAFailedRepairIsTriedUntilItSucceeds(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result("gpu-a-mig-3g-20gb-0")))
	n.mustPrepare(t, claim("ends", result("gpu-a-mig-3g-20gb-4")))
	n.driver = "590.1"
	n.mig.failEnsure = errors.New("NVML is busy")

	wantError(t, n.Repair(t.Context()), "NVML is busy")
	must(t, n.Unprepare(t.Context(), "ends"))
	for range 3 {
		err := n.Finish(t.Context())
		if _, withholds := errors.AsType[*UnfinishedError](err); err == nil || withholds {
			t.Fatalf("an attempt gives %v, want an error that withholds no GPU", err)
		}
	}

	n.mig.failEnsure = nil
	clear(n.mig.instances)
	must(t, n.Finish(t.Context()))
	must(t, n.Finish(t.Context()))
	if len(n.mig.list()) != 1 || len(n.repaired) != 1 {
		t.Errorf("the partitions are %v after the repairs %q, want one of each", n.mig.list(), n.repaired)
	}
}

func TestATimeSliceOutlivesAReloadOfTheSameDriver(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.mustPrepare(t, configured(claim("1", share("gpu-a", "s1", "10Gi")), config(fromClaim, "GPUConfig", `"sharing":{"timeSlicing":{"interval":"Long"}}`)))
	clear(n.slices.of)

	must(t, n.Repair(t.Context()))
	if n.slices.of["GPU-a"] != "Long" || len(n.repaired) > 0 {
		t.Errorf("the time slices are %v after the repairs %q", n.slices.of, n.repaired)
	}
}

// instanceSpy notes the instance of each spec's first device.
type instanceSpy struct {
	*fakeSpecs
	seen []*cdi.Instance
}

func (s *instanceSpy) Render(ctx context.Context, devices []cdi.Device, note string) ([]byte, error) {
	s.seen = append(s.seen, devices[0].Instance)
	return s.fakeSpecs.Render(ctx, devices, note)
}

func TestOnlyARefreshLooksForThePartitionAgain(t *testing.T) {
	for profile, graphics := range map[string]bool{"1g.24gb": false, "1g.24gb+me": false, "1g.24gb+gfx": true} {
		n := newMIGNode(t, t.TempDir())
		n.targets["gpu-a-mig-1g-5gb-3"] = partitionOfA(profile, 3, 1, "")
		spy := &instanceSpy{fakeSpecs: n.specs}
		n.Specs = spy

		made := n.mustPrepare(t, claim("1", result("gpu-a-mig-1g-5gb-3")))[0].MIG
		must(t, n.RefreshSpecs(t.Context()))
		want := cdi.Instance{GPUInstance: made.GPUInstance, ComputeInstance: made.ComputeInstance, Graphics: graphics}
		if slices.Index(spy.seen, nil) != 1 || *spy.seen[0] != want {
			t.Errorf("%s: the specs had the instances %v, want %v and then none", profile, spy.seen, want)
		}
	}
}

type unreadableMode struct{ *fakePartitions }

func (unreadableMode) EnsureWhole(context.Context, string) error {
	return errors.New("read the MIG mode")
}

func TestNothingIsPreparedWhereCUDAMayFindNoDevice(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.Partitions = unreadableMode{n.mig}
	_, err := n.Prepare(t.Context(), claim("1", share("gpu-a", "s1", "10Gi")))
	wantError(t, err, "read the MIG mode")

	n.change("gpu-b", func(d *devicemodel.Device) { d.NotReady = "GPUDrained" })
	_, err = n.Prepare(t.Context(), claim("2", result("gpu-b")))
	wantError(t, err, "drained")
}

func TestACleanupWaitsForALeftOutGPUOnlyUntilTheNextBoot(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result(firstHalf)))
	n.Partitions = failingRemoval{n.mig, &inventory.UnreachableError{Code: nvml.ERROR_NOT_FOUND}}

	must(t, n.Unprepare(t.Context(), "1"))
	_, err := n.Prepare(t.Context(), claim("2", result("gpu-a")))
	wantError(t, err, "its cleanup has not finished")

	n.BootID = "boot-2"
	must(t, n.Finish(t.Context()))
	if records, err := n.store.list(); err != nil || len(records) > 0 {
		t.Errorf("after a reboot, the records are %v, %v", records, err)
	}
}

// keptOpen cannot remove the partitions of GPU-a.
type keptOpen struct{ *fakePartitions }

func (k keptOpen) Remove(ctx context.Context, p inventory.Partition) error {
	if p.GPU == "GPU-a" {
		return nvml.ERROR_IN_USE
	}
	return k.fakePartitions.Remove(ctx, p)
}

func TestAFailedCleanupWithholdsOnlyItsGPUAndOutlastsAFailedPrepare(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	ofB := partitionOfA("3g.20gb", 0, 4, "")
	ofB.GPUUUID = "GPU-b"
	ofB.Partition.GPU = "GPU-b"
	n.targets["gpu-b-mig-3g-20gb-0"] = ofB
	n.mustPrepare(t, claim("1", result("gpu-b-mig-3g-20gb-0"), result("gpu-a-mig-3g-20gb-0")))
	n.Partitions = keptOpen{n.mig}
	wantWithheld := func() {
		t.Helper()
		err := n.Finish(t.Context())
		if unfinished, _ := errors.AsType[*UnfinishedError](err); unfinished == nil || !slices.Equal(unfinished.GPUs, []string{"GPU-a"}) || len(n.mig.list()) != 1 {
			t.Fatalf("the cleanup gives %#v, and the partitions are %v", unfinished, n.mig.list())
		}
	}

	wantError(t, n.Unprepare(t.Context(), "1"), "undo")
	wantWithheld()

	_, err := n.Prepare(t.Context(), claim("1", result("gpu-b")))
	wantError(t, err, "undo")
	wantWithheld()
}
