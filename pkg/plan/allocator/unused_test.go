package allocator_test

import (
	"fmt"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

func unusedText(a *allocator.Allocator, target, instanceType string) string {
	var words []string
	for _, u := range a.Unused(target, instanceType) {
		word := u.Device.Device.String()
		if !u.Template {
			word = u.Device.Pool.String() + "/" + word
		}
		if u.Capacity != nil {
			left := u.Capacity[rigMemory]
			word += "(" + left.String() + ")"
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestUnused(t *testing.T) {
	mixed := rigType("mixed", nil)
	mixed.Templates = []allocator.Template{{Driver: rigDriver, Slices: []allocator.TemplateSlice{
		{SharedCounters: []resourceapi.CounterSet{rigCounters("g0", "40Gi"), rigCounters("g1", "40Gi")}},
		{Devices: []resourceapi.Device{
			rigPart("g0-10", "g0", "10Gi"), rigPart("g0-40", "g0", "40Gi"), rigPart("g1-10", "g1", "10Gi"), rigPart("g1-40", "g1", "40Gi"),
			rigShared("s", "80Gi"),
		}},
	}}}
	a := newInputs().slices(
		rigSlice("n1", rigOnNode("n1"), rigGPU("d0"), rigGPU("d1"), rigShared("s", "40Gi"), rigShared("full", "10Gi")),
		rigSlice("p", rigEverywhere, rigModel("far", "far")),
	).allocated(rigAllocated(rigClaim("other", 1), nil, "n1/d0", "n1/s=10Gi", "n1/full=10Gi")).new(t)
	if got := unusedText(a, "n", "mixed"); got != "" {
		t.Errorf("before a commit: %s", got)
	}
	rigWant(t, rigCommit(t, a, nodeClaim("n", mixed), rigClaim("c", 1, func(e *resourceapi.ExactDeviceRequest) {
		e.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `!device.allowMultipleAllocations`}}}
		rigWithMemory("10Gi")(e)
	}), rigClaim("s", 1, func(e *resourceapi.ExactDeviceRequest) {
		e.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: `device.allowMultipleAllocations`}}}
		rigWithMemory("30Gi")(e)
	})), "mixed {}: c:r=g0-10 s:r=s(30Gi)")
	if got, want := unusedText(a, "n", "mixed"), "g1-10 g1-40 s(50Gi)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	n1 := allocator.Target{ID: "n1", Node: rigNode("n1")}
	rigCommit(t, a, n1)
	if got, want := unusedText(a, "n1", ""), "n1/d1 n1/s(30Gi)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestUnusedOfANodeThatIsNotInitialized(t *testing.T) {
	three := rigType("three", nil, rigGPUs(3)...)
	a := newInputs().allocated(rigAllocated(rigClaim("other", 1), nil, "n1/gpu-4f3a")).new(t)
	n1 := allocator.Target{ID: "n1", Node: rigNode("n1"), InstanceTypes: rigTypes(three)}
	rigWant(t, rigCommit(t, a, n1, rigClaim("c", 1)), "three {}: c:r=gpu-1")
	if got, want := unusedText(a, "n1", "three"), "gpu-2"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if got := unusedText(a, "n1", ""); got != "" {
		t.Errorf("without an instance type: %s", got)
	}
}

func TestUnusedHasTheNewestSlices(t *testing.T) {
	old, first, second := rigSlice("n1", rigOnNode("n1"), rigGPU("old")), rigSlice("n1", rigOnNode("n1"), rigGPU("b")), rigSlice("n1", rigOnNode("n1"), rigGPU("a"))
	for i, s := range []*resourceapi.ResourceSlice{first, second} {
		s.Name = fmt.Sprintf("n1-%d", i)
		s.Spec.Pool.Generation, s.Spec.Pool.ResourceSliceCount = 2, 2
	}
	for _, order := range [][]*resourceapi.ResourceSlice{{old, second, first}, {first, old, second}} {
		a := newInputs().slices(order...).new(t)
		n1 := allocator.Target{ID: "n1", Node: rigNode("n1")}
		rigWant(t, rigCommit(t, a, n1, rigClaim("c", 1)), " {}: c:r=n1/b")
		if got, want := unusedText(a, "n1", ""), "n1/a"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
