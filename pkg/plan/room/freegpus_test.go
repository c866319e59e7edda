package room_test

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

func TestNobodyIsEvictedForPartitionsThatAreNeverOfferedAtOnce(t *testing.T) {
	two := plantest.Partition("7g.80gb")
	two[0].Exactly.Count = 2
	for freeGPUs, want := range []bool{true, false, true} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 2, Policy: devicemodel.Policy{FreeGPUs: freeGPUs}})
		c.AddPod(plantest.Pod{Name: "victim", Node: "a", Wants: plantest.GPUs(2)})
		c.AddPod(plantest.Pod{Name: "urgent", Wants: two, Priority: 100})
		in := c.Input()
		search, err := room.New(t.Context(), in, room.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if found, reason, err := search.Evict(t.Context(), podNamed(in, "urgent")); err != nil || (found != nil) != want {
			t.Errorf("with partitions on %d free GPUs: %s, %v", freeGPUs, outlineOf(found, reason), err)
		}
	}
}

func TestAPlanCountsOnTheFreeGPUsThatOfferPartitionsLater(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 3, Policy: devicemodel.Policy{FreeGPUs: 1, WholeGPUsFirst: true}})
	for _, name := range []string{"w", "x", "y", "z"} {
		c.AddPod(plantest.Pod{Name: name, Wants: plantest.Partition("7g.80gb")})
	}
	plan, err := simulate.Make(t.Context(), c.Input(), simulate.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.NotPlaced) != 1 {
		t.Errorf("%d of four pods find no room on three GPUs", len(plan.NotPlaced))
	}
}
