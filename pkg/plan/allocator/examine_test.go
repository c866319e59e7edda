package allocator_test

import (
	"fmt"
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

func TestExamineSaysHowEachDeviceRelatesToARequest(t *testing.T) {
	tainted := rigModel("tainted", "a")
	tainted.Taints = []resourceapi.DeviceTaint{{Key: "broken", Effect: resourceapi.DeviceTaintEffectNoSchedule}}
	devices := []resourceapi.Device{rigModel("committed", "a"), rigModel("free", "a"), tainted, rigModel("other", "b"), rigGPU("plain")}
	a, on := newInputs().slices(rigSlice("n", rigOnNode("n"), devices...)).new(t), allocator.Target{ID: "n", Node: rigNode("n")}
	rigCommit(t, a, on, rigClaim("first", 1))

	claims := []*resourceapi.ResourceClaim{rigClaim("second", 2, rigOfModel("a"))}
	all, err := a.Examine(t.Context(), on, claims)
	if err != nil || len(all) != 1 {
		t.Fatalf("%+v, %v", all, err)
	}
	if e := all[0]; e.Claim != "second" || e.Request != "r" || e.Wanted != 2 || e.Possible != 1 {
		t.Errorf("%+v, want 1 of 2 devices for request r of claim second", e)
	}
	names := map[allocator.Match]string{allocator.Matches: "matches", allocator.NotSelected: "not selected", allocator.SelectorError: "error"}
	var got []string
	for _, d := range all[0].Devices {
		got = append(got, fmt.Sprintf("%s: %s, tainted %t, available %t", d.ID.Device, names[d.Match], d.Taint != nil, d.Available))
	}
	want := []string{
		"committed: matches, tainted false, available false", "free: matches, tainted false, available true", "tainted: matches, tainted true, available false",
		"other: not selected, tainted false, available false", "plain: error, tainted false, available false",
	}
	if !slices.Equal(got, want) {
		t.Errorf("\n got %q\nwant %q", got, want)
	}
	if _, err := a.Examine(t.Context(), allocator.Target{ID: "new", InstanceTypes: rigTypes(rigType("t", nil))}, claims); err == nil {
		t.Error("a target without a node was examined")
	}
}
