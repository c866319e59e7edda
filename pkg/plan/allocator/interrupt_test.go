package allocator_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

func TestAnEvaluationThatWasCutShortIsNoResult(t *testing.T) {
	list := "[" + strings.Repeat("1,", 39) + "1]"
	slow := list + ".all(a, " + list + ".all(b, " + list + ".all(c, a+b+c > 0)))"
	claim := &resourceapi.ResourceClaim{Name: "slow"}
	claim.Spec.Devices.Requests = []resourceapi.DeviceRequest{{Name: "gpu", Exactly: &resourceapi.ExactDeviceRequest{
		DeviceClassName: rigClass, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1,
		Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: slow}}},
	}}}
	claims := []*resourceapi.ResourceClaim{claim}
	a := newInputs().slices(rigSlice("node", rigOnNode("node"), rigModel("gpu-0", "a"), rigModel("gpu-1", "b"))).new(t)
	on := allocator.Target{ID: "node", Node: &corev1.Node{Name: "node"}}
	// Deadlines come before, during and after the evaluations.
	for deadline := 100 * time.Microsecond; ; deadline *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), deadline)
		result, err := a.Allocate(ctx, on, claims)
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			continue
		}
		if err != nil || len(result.Survivors) != 1 {
			t.Fatalf("with %s: %+v, error %v", deadline, result, err)
		}
		break
	}
	if fails, err := a.SelectorFails(t.Context(), on.Node, claims); fails || err != nil {
		t.Errorf("the selector fails: %t, error %v", fails, err)
	}
}
