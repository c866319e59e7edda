package driver

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/node/mps"
)

// mpsPatience outlasts a restart of the container mps.
const mpsPatience = time.Minute

// mpsProbe checks that the container mps answers. It runs on the prober's goroutine.
type mpsProbe struct {
	ping   func(context.Context) error
	toLoop chan<- follow.Event

	// silentSince is zero while it answers.
	silentSince time.Time
	withheld    []string
}

// check returns the problem of MPS. Once that has lasted, the GPUs on which every claim needs MPS are
// withheld. The others stay on offer, because claims without MPS can use them.
func (p *mpsProbe) check(ctx context.Context, model *devicemodel.Model) (problem gpunode.Problem) {
	pinging, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if err := p.ping(pinging); err != nil && !errors.Is(err, mps.ErrUnavailable) {
		problem = gpunode.Problem{Reason: fleet.MPSNotAnswering, Message: err.Error()}
		p.silentSince = cmp.Or(p.silentSince, time.Now())
	} else {
		p.silentSince = time.Time{}
	}

	var gpus []string
	if problem.Reason != "" && time.Since(p.silentSince) >= mpsPatience {
		for _, d := range model.Devices {
			if d.Replicas > 0 && d.Strategy == devicemodel.StrategyMPS {
				gpus = append(gpus, d.GPUUUID)
			}
		}
	}
	if !slices.Equal(gpus, p.withheld) {
		p.withheld = gpus
		send[follow.Event](ctx, p.toLoop, follow.Problem{Reason: fleet.MPSNotAnswering, Message: problem.Message, GPUs: gpus})
	}
	return problem
}
