package driver

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/gpu/nvmlquery"
	"apportion.dev/apportion/internal/protocol/nodeproblem"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/internal/current"
	"apportion.dev/apportion/pkg/node/prepare"
)

const (
	// cleanupLooks make the 20 seconds between two attempts.
	cleanupLooks = 4
	// cleanupAttempts is how many attempts in a row must fail on a GPU before it is withheld.
	cleanupAttempts = 3
)

// cleanupRetrier undoes what ended claims have left on their GPUs. The kubelet was told that they
// are unprepared, so it does not ask again. It runs on a goroutine of its own.
type cleanupRetrier struct {
	view     *current.View
	source   inventory.Source
	finish   func(context.Context) error
	toLoop   chan<- follow.Event
	interval time.Duration
}

func (r *cleanupRetrier) run(ctx context.Context) {
	var failures map[string]int
	reported := follow.Problem{Reason: fleet.CleanupFailed}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(r.interval):
		}
		if !hasDriver(r.view.Load().Node) {
			continue
		}

		err := r.finish(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			klog.FromContext(ctx).Error(err, "The devices of an ended claim could not be cleaned up; this is tried again")
		}

		// The source reads a GPU's profiles only rarely, so it may not have met this failure itself.
		if source, ok := r.source.(interface{ SetReopenWanted(bool) }); ok {
			source.SetReopenWanted(nvmlquery.MayBeRemembered(err))
		}

		var problem follow.Problem
		problem, failures = cleanupProblem(err, failures)
		if !reflect.DeepEqual(problem, reported) {
			reported = problem
			send[follow.Event](ctx, r.toLoop, problem)
		}
	}
}

// cleanupProblem takes the result of an attempt, and counts the failures in a row by GPU.
func cleanupProblem(err error, before map[string]int) (follow.Problem, map[string]int) {
	problem := follow.Problem{Reason: fleet.CleanupFailed}
	failures := map[string]int{}
	unfinished, failed := errors.AsType[*prepare.UnfinishedError](err)
	if !failed {
		return problem, failures
	}

	for _, gpu := range unfinished.GPUs {
		failures[gpu] = before[gpu] + 1
		if failures[gpu] >= cleanupAttempts {
			problem.GPUs = append(problem.GPUs, gpu)
		}
	}
	if len(problem.GPUs) > 0 {
		problem.Message = fmt.Sprintf("the devices of an ended claim cannot be cleaned up, so new claims do not get their GPU. The kubelet plugin keeps trying; "+
			"if this lasts, %s. The error was: %v", nodeproblem.Remedy(problem.Reason), err)
	}
	return problem, failures
}
