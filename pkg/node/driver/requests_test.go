package driver

import (
	"maps"
	"testing"
)

// A cluster has thousands of nodes whose claims come and go. docs/development/benchmarks.md has what the real
// plugin asks the API server for.
func TestAClaimCostsTheAPIServerOneWriteAndAtMostTwoReads(t *testing.T) {
	o := newOwnershipRig(t, nil, "t4")
	gpu := o.published(1)[0]
	pod := started(newPod("pod", "claim-c1"))
	claim := o.claimOf("c1", gpu.Name, "3840Mi")
	o.reserve(claim, pod)
	o.setPod(pod)
	o.rig.client.ClearActions()
	asked := func() map[string]int {
		kinds := map[string]int{}
		for _, action := range o.rig.client.Actions() {
			if resource := action.GetResource().Resource; resource == "resourceclaims" || resource == "events" {
				kinds[action.GetVerb()+" "+resource]++
			}
		}
		return kinds
	}
	o.prepare(claim)
	o.owners("claim-c1/gpu pod=Running(main)")
	o.eventually("the status and the event are written", func() bool { return len(asked()) == 3 })
	o.unprepare(claim)
	o.owners()
	got := asked()
	if reads := got["get resourceclaims"]; reads > 2 {
		t.Errorf("the claim was read %d times", reads)
	}
	delete(got, "get resourceclaims")
	// The event says that nothing limits the share's memory.
	if want := map[string]int{"patch resourceclaims": 1, "create events": 1}; !maps.Equal(got, want) {
		t.Errorf("besides reads there were %v, want %v", got, want)
	}
}
