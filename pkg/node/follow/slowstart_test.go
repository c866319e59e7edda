package follow

import (
	"slices"
	"testing"
	"time"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

func TestWhatNeedsTheGPUsWaitsForASlowFirstReading(t *testing.T) {
	state, effects := Step(New(devicemodel.Policy{}, "boot-1"), Started{Node: inventory.Node{Changing: "NVML is still reading the GPUs"}}, time.Time{})
	has := func(want Effect) bool { return slices.ContainsFunc(effects, func(e Effect) bool { return e == want }) }
	if has(RenewStatus{}) {
		t.Error("the status of claims is written without their GPUs")
	}

	state, _ = Step(state, ClaimsChanged{Use: devicemodel.Use{}}, time.Time{})
	_, effects = Step(state, Found{Node: node()}, time.Time{})
	if !has(RenewStatus{}) || !has(LookAtClaims{}) {
		t.Errorf("the first reading has the effects %+v", effects)
	}
}
