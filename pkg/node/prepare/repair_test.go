package prepare

import (
	"errors"
	"os"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/mig"
)

func TestASpecStaysWhileItsRecordCannotBeRead(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result("gpu-a")))

	// A link to itself cannot be read, even by root.
	path := n.store.path("1", Prepared)
	if err := errors.Join(os.Remove(path), os.Symlink(path, path), n.sweepSpecs(t.Context())); err != nil {
		t.Fatal(err)
	}
	if len(n.specs.of("1")) == 0 {
		t.Error("the spec of a prepared claim was removed")
	}
}

func TestAStartLeavesAnIntactClaimAlone(t *testing.T) {
	n := newNode(t, t.TempDir())
	n.mustPrepare(t, claim("1", result("gpu-a")))
	n.driver = "" // The NVIDIA driver has not answered yet.

	must(t, n.Reconcile(t.Context()))
	must(t, n.repairClaim(t.Context(), "unprepared", nil))
	if len(n.repaired) > 0 {
		t.Errorf("it was repaired because %q", n.repaired)
	}
}

func TestARepairFollowsARecreatedPartitionAndAMovedGPU(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	before := n.mustPrepare(t, claim("1", result("gpu-b"), result(firstHalf)))
	n.mig.instances[before[1].partition()] = mig.Instance{UUID: "MIG-new"}
	n.change("gpu-b", func(d *devicemodel.Device) { d.PCIBusID = "0000:07:00.0" })

	must(t, n.Repair(t.Context()))
	r, err := n.Record("1")
	must(t, err)
	if r.Devices[0].Slot != "0000:07:00.0" || r.Devices[1].MIG.UUID != "MIG-new" || before[0].Slot != "" {
		t.Errorf("the devices are %+v, and an earlier reader now sees %+v", r.Devices, before)
	}
}

func TestEachPartOfAnAllocationMakesItAnotherOne(t *testing.T) {
	for _, other := range []Device{
		{Request: "a"}, {Pool: "a"}, {Device: "a"}, {GPU: "a"}, {ShareID: new(types.UID("a"))}, {AdminAccess: true}, {Consumed: map[string]string{"memory": "1"}},
	} {
		if sameDevices([]Device{{}}, []Device{other}) {
			t.Errorf("%+v counts as unchanged", other)
		}
	}
}

func TestAnUnfinishedClaimIsPreparedFromTheStart(t *testing.T) {
	n := newMIGNode(t, t.TempDir())
	c := claim("1", result(firstHalf))
	r, err := n.Prepare(t.Context(), c)
	must(t, err)
	must(t, os.Rename(n.store.path("1", Prepared), n.store.path("1", Preparing)))

	if held, err := n.Held(); err != nil || held[r.Devices[0].partition()] != nil {
		t.Errorf("the partition counts as created: %v, %v", held, err)
	}
	n.mustPrepare(t, c)
	if r, err := n.Record("1"); r == nil {
		t.Errorf("the claim is not prepared: %v", err)
	}
}

func TestWhatReplacesTheLimitsOfNVMLAfterADowngrade(t *testing.T) {
	for _, test := range []struct{ amounts, driver, edits, holds string }{
		{"memory=40Gi", "580.95.05", "", ""},
		{"memory=40Gi", "615.1", " clear", ""},
		{"memory=10Gi computePercent=25", "580.95.05", " MPS:GPU-a/25%/10Gi", "MPS evicted watched"},
	} {
		n := withReplicas(newNode(t, t.TempDir()), 0, "", true)
		n.driver = "620.1"
		c := configured(claim("1", taking("gpu", "gpu-a", test.amounts)), config(fromClass, "GPUConfig", `"memory":{"overrun":"Evict"}`))
		n.mustPrepare(t, c)

		withReplicas(n, 0, "", false).driver = test.driver
		got := holds(n.mustPrepare(t, c)[0])
		if spec := n.specs.of("1")[0]; got != test.holds || spec != "1-gpu-a-gpu=GPU-a"+test.edits || !strings.Contains(n.repaired[0], "changed from 620.1") {
			t.Errorf("%+v: got %q and the spec %q, because %q", test, got, spec, n.repaired)
		}
	}
}
