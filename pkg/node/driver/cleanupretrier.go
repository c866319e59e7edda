package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/gpu/nvmlquery"
	"apportion.dev/apportion/pkg/node/current"
	"apportion.dev/apportion/pkg/node/follow"
	"apportion.dev/apportion/pkg/node/prepare"
	"apportion.dev/apportion/pkg/protocol/nodeproblem"
)

const (
	// cleanupChecks make the 20 seconds between two attempts.
	cleanupChecks = 4
	// cleanupAttempts is how many attempts in a row must fail on a GPU before it is withheld.
	cleanupAttempts = 3
)

// cleanupRetrier undoes what ended claims have left on their GPUs. The kubelet does not ask again
// if it was told that they are unprepared, and rarely for a pod that was force-deleted.
// It also retries failed repairs, and runs on a goroutine of its own.
type cleanupRetrier struct {
	view     *current.View
	source   Source
	finish   func(context.Context) error
	toLoop   chan<- follow.Event
	interval time.Duration

	// failures counts the failed attempts in a row, by GPU. It is nil before the first attempt.
	failures map[string]int
	reported follow.Problem
	// recorded has the PCI address of each GPU that has had a health record in this process. NVML has listed
	// those, so no container hides them. "apportion device clear" can remove a record, but not that fact.
	recorded sets.Set[string]
}

func newCleanupRetrier(in inputs, c core) *cleanupRetrier {
	return &cleanupRetrier{
		view: in.view, source: in.Source, finish: c.preparer.Finish, toLoop: c.toLoop, interval: cleanupChecks * in.check(),
		reported: follow.Problem{Reason: fleet.CleanupFailed}, recorded: sets.New[string](),
	}
}

// look returns the latest view, and notes its health records.
func (r *cleanupRetrier) look() *current.Version {
	seen := r.view.Load()
	for _, record := range seen.Health {
		r.recorded.Insert(record.PCIBusID)
	}
	return seen
}

// atStart makes an attempt before anything is published. If it takes longer than a check of a call, it counts
// as failed until [cleanupRetrier.run] knows better.
func (r *cleanupRetrier) atStart(ctx context.Context) follow.Problem {
	if inventory.DriverUsable(r.view.Load().Node) {
		ctx, cancel := context.WithTimeout(ctx, r.interval/cleanupChecks)
		defer cancel()
		r.reported = r.attempt(ctx)
	}
	return r.reported
}

func (r *cleanupRetrier) run(ctx context.Context) {
	for r.awaitDriver(ctx) {
		problem := r.attempt(ctx)
		if ctx.Err() == nil && (problem.Message != r.reported.Message || !slices.Equal(problem.GPUs, r.reported.GPUs)) {
			r.reported = problem
			send[follow.Event](ctx, r.toLoop, problem)
		}

		select {
		case <-ctx.Done():
		case <-time.After(r.interval):
		}
	}
}

// awaitDriver returns false if ctx ends before the NVIDIA driver can be used.
func (r *cleanupRetrier) awaitDriver(ctx context.Context) bool {
	for ctx.Err() == nil {
		seen := r.look()
		if inventory.DriverUsable(seen.Node) {
			return true
		}

		select {
		case <-ctx.Done():
		case <-seen.Replaced():
		}
	}
	return false
}

// attempt cleans up once, and says which GPUs are to be withheld.
func (r *cleanupRetrier) attempt(ctx context.Context) follow.Problem {
	view := r.look().View
	err := r.finish(ctx)
	if err != nil && ctx.Err() == nil {
		klog.FromContext(ctx).Error(err, "A claim could not be cleaned up or repaired; this is tried again")
	}

	// The source reads a GPU's profiles only rarely, so it may not have met this failure itself. And it
	// does not know which GPUs an earlier process has seen.
	r.source.SetReopenWanted(nvmlquery.MayBeRemembered(err) || r.recorded.HasAny(view.Node.LeftOut...))

	r.failures = countCleanupFailures(r.failures, err, view.Model)
	problem := follow.Problem{Reason: fleet.CleanupFailed}
	for _, gpu := range slices.Sorted(maps.Keys(r.failures)) {
		if r.failures[gpu] >= cleanupAttempts {
			problem.GPUs = append(problem.GPUs, gpu)
		}
	}

	switch {
	case len(problem.GPUs) == 0:
	case err == nil:
		problem.Message = r.reported.Message
	default:
		problem.Message = fmt.Sprintf("the devices of an ended claim cannot be cleaned up, so new claims do not get their GPU. The kubelet plugin keeps trying; "+
			"if this lasts, %s. The error was: %v", nodeproblem.Remedy(problem.Reason), err)
	}
	return problem
}

// countCleanupFailures adds the result of an attempt. The first failure of a process counts as confirmed,
// because the last process has failed too. No attempt is made on a GPU that hangs, so its count stays.
func countCleanupFailures(before map[string]int, err error, model *devicemodel.Model) map[string]int {
	failures := map[string]int{}
	for gpu, count := range before {
		if slices.ContainsFunc(model.DevicesOf(gpu), devicemodel.Device.Hangs) {
			failures[gpu] = count
		}
	}

	if unfinished, failed := errors.AsType[*prepare.UnfinishedError](err); failed {
		for _, gpu := range unfinished.GPUs {
			failures[gpu] = before[gpu] + 1
			if before == nil {
				failures[gpu] = cleanupAttempts
			}
		}
	}
	return failures
}
