// Package singleton runs a controller-runtime controller that has one work item: the whole cluster.
// It must not know what a round does.
package singleton

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/controller"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"
	"sigs.k8s.io/controller-runtime/pkg/source"
)

// gatherTime lets changes that arrive together be handled in one round.
const gatherTime = 100 * time.Millisecond

type queue = workqueue.TypedRateLimitingInterface[reconcile.Request]

// Controller runs a round at the start, after changes, and when the last round asked for one.
type Controller struct {
	// Name is the controller's name in logs and metrics.
	Name string
	// Round returns when to run again if nothing changes, also with an error; zero for never.
	Round func(context.Context) (next time.Time, err error)
	// Now is the clock of those times.
	Now func() time.Time
	// MaxBackoff is the longest wait after an error.
	MaxBackoff time.Duration
	// Sources must enqueue the zero request.
	Sources []source.Source

	queue atomic.Pointer[queue]
}

// Wake starts a round soon. Before Start it can do nothing, as the first round sees all changes.
func (c *Controller) Wake() { c.after(gatherTime) }

func (c *Controller) after(delay time.Duration) {
	if q := c.queue.Load(); q != nil {
		(*q).AddAfter(reconcile.Request{}, delay)
	}
}

// Start runs rounds until ctx ends. A manager calls it only in the leader.
func (c *Controller) Start(ctx context.Context) error {
	loop, err := controller.NewUnmanaged(c.Name, controller.Options{
		Reconciler:         reconcile.Func(c.reconcile),
		RateLimiter:        workqueue.NewTypedItemExponentialFailureRateLimiter[reconcile.Request](gatherTime, c.MaxBackoff),
		Logger:             klog.FromContext(ctx),
		SkipNameValidation: new(true),
		// Rounds keep state in memory, which a panic may leave half changed.
		RecoverPanic: new(false),
	})
	if err != nil {
		return err
	}

	first := source.Func(func(_ context.Context, q queue) error {
		c.queue.Store(&q)
		c.after(0)
		return nil
	})
	for _, s := range append([]source.Source{first}, c.Sources...) {
		if err := loop.Watch(s); err != nil {
			return err
		}
	}

	return loop.Start(ctx)
}

func (c *Controller) reconcile(ctx context.Context, _ reconcile.Request) (reconcile.Result, error) {
	next, err := c.Round(ctx)
	if ctx.Err() != nil {
		return reconcile.Result{}, nil // The next leader repeats what failed because this one stops.
	}

	// RequeueAfter is ignored beside an error, and a deadline must not wait for the backoff.
	if !next.IsZero() {
		c.after(max(next.Sub(c.Now()), gatherTime))
	}
	return reconcile.Result{}, err
}
