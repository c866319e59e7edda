package driver

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/follow"
)

func TestOnlyReplicasUnderMPSAreWithheldWhileItStaysSilent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answer := errors.New("no answer")
		sent := make(chan follow.Event, 2)
		p := mpsProbe{ping: func(context.Context) error { return answer }, toLoop: sent}
		model := &devicemodel.Model{Devices: []devicemodel.Device{
			{GPUUUID: "plain"}, {GPUUUID: "time slices", Replicas: 4}, {GPUUUID: "MPS", Replicas: 4, Strategy: devicemodel.StrategyMPS},
		}}

		for range 2 {
			if problem := p.check(t.Context(), model); problem.Reason != fleet.MPSNotAnswering || len(sent) > 0 {
				t.Fatalf("during a restart of MPS, the problem is %v, and %d events were sent", problem, len(sent))
			}
			time.Sleep(30 * time.Second)
		}
		p.check(t.Context(), model)
		answer = nil
		p.check(t.Context(), model)

		for _, want := range [][]string{{"MPS"}, nil} {
			if got := (<-sent).(follow.Problem).GPUs; !slices.Equal(got, want) {
				t.Errorf("the withheld GPUs are %q, want %q", got, want)
			}
		}
	})
}
