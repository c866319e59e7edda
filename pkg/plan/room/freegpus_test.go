package room_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// With FreeGPUs, a node hid the partitions of its other free GPUs. One was then allocated twice, pods
// waited beside them, and preemption refused room that worked.
func TestFreeGPUsChangesNeitherSlicesNorPlans(t *testing.T) {
	halves := func(n int64) []resourceapi.DeviceRequest {
		requests := plantest.Partition("3g.40gb")
		requests[0].Exactly.Count = n
		return requests
	}

	var published [][]*resourceapi.ResourceSlice
	for freeGPUs := range 2 {
		c := plantest.New(t)
		//lint:ignore SA1019 The field must stay without effect.
		c.AddNode(plantest.Node{Name: "a", GPUs: 3, Policy: devicemodel.Policy{FreeGPUs: freeGPUs, WholeGPUsFirst: true}})
		c.AddPod(plantest.Pod{Name: "victim", Node: "a", Wants: plantest.GPUs(1)})
		c.AddPod(plantest.Pod{Name: "fits", Wants: halves(3)})
		c.AddPod(plantest.Pod{Name: "urgent", Wants: halves(5), Priority: 100})
		in := c.Input()
		published = append(published, in.Slices)

		plan, err := simulate.Make(t.Context(), in, simulate.Options{})
		if err != nil || len(plan.NotPlaced) != 1 {
			t.Fatalf("FreeGPUs %d: two free GPUs have room for three halves and not for five: %+v, %v", freeGPUs, plan, err)
		}

		search, err := room.New(t.Context(), in, room.Options{})
		if err != nil {
			t.Fatal(err)
		}
		found, reason, err := search.Evict(t.Context(), podNamed(in, "urgent"))
		if err != nil || found == nil {
			t.Errorf("FreeGPUs %d: %s, %v", freeGPUs, outlineOf(found, reason), err)
		}
	}

	if diff := cmp.Diff(published[0], published[1]); diff != "" {
		t.Errorf("slices (-without +with):\n%s", diff)
	}
}
