package driver

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/node/internal/current"
)

const (
	cleanupInterval = 20 * time.Second
	// cleanupAttempts is how many attempts in a row must fail before the GPUNode says so.
	cleanupAttempts = 3
)

// cleanupRetrier undoes what ended claims have left on their GPUs. The kubelet was told that they
// are unprepared, so it does not ask again. It runs on a goroutine of its own.
type cleanupRetrier struct {
	view   *current.View
	finish func(context.Context) error
	latest atomic.Pointer[gpunode.Problem]
}

// problem is empty unless a cleanup keeps failing. Any goroutine may call it.
func (r *cleanupRetrier) problem() gpunode.Problem {
	if latest := r.latest.Load(); latest != nil {
		return *latest
	}
	return gpunode.Problem{}
}

func (r *cleanupRetrier) run(ctx context.Context) {
	failures := 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(cleanupInterval):
		}
		if !hasDriver(r.view.Load().Node) {
			continue
		}

		err := r.finish(ctx)
		if err == nil || ctx.Err() != nil {
			failures = 0
			r.latest.Store(nil)
			continue
		}

		klog.FromContext(ctx).Error(err, "The devices of an ended claim could not be cleaned up; this is tried again")
		failures++
		if failures >= cleanupAttempts {
			r.latest.Store(&gpunode.Problem{Reason: fleet.CleanupFailed, Message: fmt.Sprintf(
				"the devices of an ended claim cannot be cleaned up, so new pods cannot start on them. The kubelet plugin keeps trying; "+
					"if this lasts, drain and reboot the node. The error was: %v", err)})
		}
	}
}
