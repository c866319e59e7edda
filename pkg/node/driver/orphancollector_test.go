package driver

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"apportion.dev/apportion/pkg/ownership"
)

// deleteClaim removes a claim from the API server.
func (r *rig) deleteClaim(claim *drapb.Claim) {
	r.t.Helper()
	if err := r.client.ResourceV1().ResourceClaims(claim.Namespace).Delete(r.t.Context(), claim.Name, metav1.DeleteOptions{}); err != nil {
		r.t.Fatal(err)
	}
}

// look has the driver look for orphans until it knows how many claims no pod uses.
func (o *ownershipRig) look(before []ownership.ClaimRef, unused int) (now []ownership.ClaimRef) {
	o.t.Helper()
	o.eventually("the driver knows which claims no pod uses", func() bool {
		now, _ = o.active().owners.Unused()
		return len(now) == unused
	})
	return o.active().orphans.releaseOrphans(o.t.Context(), before)
}

// The pod and its claim were deleted while the machine was down. The kubelet did not know them any
// more, and every other claim on the GPU waited for that claim to end.
func TestAClaimThatWasDeletedWhileTheNodeWasDownGivesItsGPUBack(t *testing.T) {
	o := newOwnershipRig(t, nil, "t4")
	devices := o.published(1)
	name := devices[len(devices)-1].Name
	forgotten := o.claimOf("c1", name, "10Gi")
	if got := o.prepare(forgotten)["c1"]; got.Error != "" {
		t.Fatal(got.Error)
	}
	o.stop()
	o.deleteClaim(forgotten)
	o.config.BootID = "boot-2"
	o.start()
	next := o.claimOf("c2", name, "10Gi")
	if got := o.prepare(next)["c2"]; got.Error == "" {
		t.Fatal("the GPU was given to a second claim while the first one had it")
	}
	first := o.look(nil, 1)
	if got := o.prepare(next)["c2"]; got.Error == "" {
		t.Fatal("one look was enough, although the pod may just be ending")
	}
	o.look(first, 1)
	if got := o.prepare(next)["c2"]; got.Error != "" {
		t.Errorf("the GPU was not given back: %s", got.Error)
	}
	// The kubelet may remember the claim after all.
	if got := o.unprepare(forgotten)["c1"]; got.Error != "" {
		t.Error(got.Error)
	}
	if specs := o.specs(); slices.ContainsFunc(specs, func(name string) bool {
		return filepath.Ext(name) == ".json" && !slices.Contains([]string{
			"gpu.apportion.dev-claim_c2.json", "gpu.apportion.dev_metadata_c2_gpu.json",
		}, name)
	}) {
		t.Errorf("specs are %q, want those of claim c2 alone", specs)
	}
}

func TestAClaimThatSomebodyMayWantIsNotTakenBack(t *testing.T) {
	o := newOwnershipRig(t, nil, "t4", "t4")
	devices := o.published(2)
	pod := started(newPod("pod", "claim-used"))
	used, reserved := o.claimOf("used", devices[0].Name, "10Gi"), o.claimOf("reserved", devices[1].Name, "10Gi")
	o.reserve(used, pod)
	o.setPod(pod)
	// A pod that was just bound, which the driver has not seen yet.
	o.reserve(reserved, newPod("new", "claim-reserved"))
	o.prepare(used, reserved)
	before := o.look(nil, 1)
	o.look(before, 1)
	records, err := o.active().preparer.Prepared()
	if err != nil || len(records) != 2 {
		t.Errorf("%d claims are prepared, %v; want both", len(records), err)
	}
	// Nobody says which pods there are.
	o.reserve(reserved)
	o.setAway(true)
	o.problem("pods")
	if unused := o.active().orphans.releaseOrphans(t.Context(), before); unused != nil {
		t.Errorf("claims %v are taken for unused while the API server is away", unused)
	}
	if records, err = o.active().preparer.Prepared(); err != nil || len(records) != 2 {
		t.Errorf("%d claims are prepared, %v; want both", len(records), err)
	}
	o.setAway(false)
}

func TestAReservedClaimIsAnOrphanOnlyIfNoneOfItsGPUsIsHere(t *testing.T) {
	for pool, orphan := range map[string]bool{"node-a": false, "node-b": true} {
		card := resourceapi.DeviceRequestAllocationResult{Driver: "network", Pool: "node-a"}
		results := []resourceapi.DeviceRequestAllocationResult{card, {Driver: "gpu", Pool: pool}, card}
		claim := &resourceapi.ResourceClaim{Namespace: "team", Name: "c", Status: resourceapi.ResourceClaimStatus{
			Allocation:  &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: results}},
			ReservedFor: []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "pod"}},
		}}
		c := orphanCollector{config: Config{DriverName: "gpu", NodeName: "node-a"}, client: fake.NewSimpleClientset(claim).ResourceV1()}

		reason, err := c.whyOrphan(t.Context(), ownership.ClaimRef{Namespace: "team", Name: "c"})
		if err != nil || (reason != "") != orphan {
			t.Errorf("with its GPU on %s: got %q and %v", pool, reason, err)
		}

		reason, err = c.whyOrphan(t.Context(), ownership.ClaimRef{Namespace: "team", Name: "c", UID: "earlier"})
		if err != nil || reason == "" {
			t.Errorf("an earlier claim of the same name is no orphan: %v", err)
		}
	}
}

// The kubelet gave up on a call that waited for the API server, and unprepared the claim.
func TestAPrepareThatWaitedForTheAPIServerDoesNotOutliveAnUnprepare(t *testing.T) {
	r := newRig(t, "t4")
	devices := r.published(1)
	claim := r.claimOf("c1", devices[len(devices)-1].Name, "10Gi")
	waits, goesOn := make(chan struct{}), make(chan struct{})
	r.beforeClaim.Store(new(func() { waits <- struct{}{}; <-goesOn }))
	stale := make(chan string, 1)
	go func() { stale <- r.prepare(claim)["c1"].Error }()
	<-waits
	r.beforeClaim.Store(nil)
	if got := r.unprepare(claim)["c1"]; got.Error != "" {
		t.Fatal(got.Error)
	}
	close(goesOn)
	if got := <-stale; got == "" {
		t.Error("the stale call succeeded")
	}
	if records, err := r.active().preparer.Prepared(); err != nil || len(records) != 0 {
		t.Errorf("%d claims are prepared, %v; want none", len(records), err)
	}
}

func TestDeletedRecordsAreRestoredOnlyIfTheirClaimsCanBeReleased(t *testing.T) {
	for _, ownership := range []bool{true, false} {
		r := newRigConfigured(t, nil, func(c *Config) { c.Ownership = ownership }, "h100-sxm5-80gb")
		claim := r.claimOf("c1", device(t, r.published(devicesOfH100), "-mig-3g-40gb-4").Name, "40448Mi")
		if got := r.prepare(claim)["c1"]; got.Error != "" {
			t.Fatal(got.Error)
		}

		r.stop()
		r.must(os.RemoveAll(r.config.Dir()))
		r.start()
		r.eventually("the spec is kept only with the ownership service", func() bool {
			return slices.Contains(r.specs(), "gpu.apportion.dev-claim_c1.json") == ownership
		})
		if problem := r.unprepare(claim)["c1"].Error; problem != "" || (len(r.partitions()) == 0) != ownership {
			t.Errorf("with ownership=%t, Unprepare says %q and leaves the partitions %v", ownership, problem, r.partitions())
		}
		r.stop()
	}
}
