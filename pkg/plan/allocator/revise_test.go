package allocator_test

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
)

func inDefault(name string) types.NamespacedName {
	return types.NamespacedName{Namespace: "default", Name: name}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func TestAForkAndItsOriginDoNotSeeEachOther(t *testing.T) {
	none := rigType("none", nil)
	a := newInputs().slices(rigSlice("p", rigEverywhere, rigGPUs(4)...)).new(t)
	rigCommit(t, a, nodeClaim("n", none), rigClaim("c0", 1))
	rigCommit(t, a, nodeClaim("m", none), rigClaim("c1", 1))
	fork := a.Fork()
	rigWant(t, rigCommit(t, a, nodeClaim("n", none), rigClaim("c2", 1)), "none {}: c2:r=p/gpu-2")
	rigWant(t, rigAsk(t, fork, nodeClaim("m", none), rigClaim("c2", 1)), "none {}: c2:r=p/gpu-2")
	fork.Remove(inDefault("c1"))
	rigWant(t, rigCommit(t, fork, nodeClaim("n", none), rigClaim("c3", 1)), "none {}: c3:r=p/gpu-1")
	rigWant(t, rigAsk(t, a, nodeClaim("m", none), rigClaim("c3", 1)), "none {}: c3:r=p/gpu-3")
	wantError(t, a.Commit(rigAsk(t, fork, nodeClaim("n", none))), "not from this allocator")
}

func TestARemovedClaimFreesItsDevicesAndNoOthers(t *testing.T) {
	on := nodeClaim("n", rigType("x", nil, rigGPUs(3)...), rigType("y", nil, rigGPU("d"), rigGPU("e"), rigGPU("f")))
	a := newInputs().new(t)
	rigCommit(t, a, on, rigClaim("c0", 1), rigClaim("c1", 1))
	rigCommit(t, a, on, rigClaim("c2", 1))
	a.Remove(inDefault("c1"), inDefault("unknown"))
	rigWant(t, rigCommit(t, a, on, rigClaim("c1", 1)), "x {}: c1:r=gpu-1", "y {}: c1:r=e")
	rigWant(t, rigAsk(t, a, on, rigClaim("c3", 1)), "x - request r of claim c3...", "y - request r of claim c3...")
}

func TestALaunchedNodeKeepsItsDevicesAndFreesThoseOfOtherZones(t *testing.T) {
	it := rigType("x", []string{"a", "b"}, rigGPUs(2)...)
	a := newInputs().slices(rigSlice("a", rigInZones("a"), rigGPU("nic")), rigSlice("b", rigInZones("b"), rigGPU("nic"))).new(t)
	rigCommit(t, a, nodeClaim("n", it), rigClaim("c0", 2))
	wantError(t, a.Launched("n", "x", rigNode("node", corev1.LabelTopologyZone, "c")), "cannot be met")
	node := rigNode("node", corev1.LabelTopologyZone, "b")
	if err := a.Launched("n", "x", node); err != nil {
		t.Fatal(err)
	}
	rigWant(t, rigAsk(t, a, allocator.Target{ID: "n", Node: node, InstanceTypes: rigTypes(it)}, rigClaim("c1", 1)), "x {}: c1:r=gpu-1")
	rigWant(t, rigAsk(t, a, nodeClaim("m", rigType("y", []string{"a"})), rigClaim("c1", 1)), "y {}: c1:r=a/nic")
}

func TestFourGPUsAreNotPromisedOfANodeWithTwo(t *testing.T) {
	a := newInputs().slices(rigSlice("node", rigOnNode("node"), rigGPUs(2)...)).new(t)
	_, err := a.Allocate(t.Context(), allocator.Target{ID: "node", Node: rigNode("node"), InstanceTypes: rigTypes(rigType("x", nil, rigGPUs(2)...))}, nil)
	wantError(t, err, "promised twice")
}

func TestNarrowingByNilIsAnError(t *testing.T) {
	wantError(t, newInputs().new(t).Narrow("n", nil), "a selector is nil")
}
