package driver

import (
	"context"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/node/follow"
)

// nodePatience is how long the first publication waits for the Node, so that a restart does not lift
// a cordon.
const nodePatience = 5 * time.Second

// followCordon tells the loop which GPUs the Node asks to cordon, until ctx ends. The deadline needs no
// word from the API server.
func (d *Driver) followCordon(ctx context.Context) {
	due := time.NewTimer(nodePatience)
	defer due.Stop()
	var last *follow.CordonChanged
	var lastProblem string
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.node.read:
		case <-due.C:
		}
		due.Stop()
		var gpus []string
		var problem string
		if node := d.node.Load(); node != nil {
			wanted, until, err := cordon.Wanted(node, d.now())
			if gpus = wanted; len(gpus) > 0 {
				due.Reset(until.Sub(d.now()))
			}
			if err != nil {
				problem = err.Error()
			}
		}
		if problem != "" && problem != lastProblem {
			d.events.node("CordonIgnored", "Ignored a request to cordon GPUs: %s", problem)
		}
		lastProblem = problem
		if last != nil && slices.Equal(gpus, last.GPUs) {
			continue
		}
		if last != nil || len(gpus) > 0 {
			klog.FromContext(ctx).Info("The cordoned GPUs changed", "gpus", gpus)
		}
		last = &follow.CordonChanged{GPUs: gpus}
		send[follow.Event](ctx, d.happened, *last)
	}
}
