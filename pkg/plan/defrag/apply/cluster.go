package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// cluster is what a run watches, and the GPUs that it keeps closed there.
type cluster struct {
	client kubernetes.Interface
	cache  *live.Cache
	// holder is the run's name, and driver the DRA driver's.
	holder, driver string
	// closed is what the run has asked of each node.
	closed map[string]closure

	// wake has a value if something changed, and changed has the parts of the cache that did.
	wake    chan struct{}
	mutex   sync.Mutex
	changed sets.Set[string]
}

func newCluster(ctx context.Context, client kubernetes.Interface, o Options) (_ *cluster, err error) {
	c := &cluster{
		client: client, holder: o.Holder, driver: cmp.Or(o.Plan.DriverName, catalog.DefaultDriverName),
		closed: map[string]closure{}, wake: make(chan struct{}, 1), changed: sets.New[string](),
	}
	c.cache, err = live.NewCache(ctx, client, func(part string) {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		c.changed.Insert(part)
		select {
		case c.wake <- struct{}{}:
		default:
		}
	})
	return c, err
}

// takeChanged returns the parts that have changed since it was last called.
func (c *cluster) takeChanged() sets.Set[string] {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	changed := c.changed
	c.changed = sets.New[string]()
	return changed
}

// read returns the whole cluster, unless another run is at work in it. As each run writes on nodes
// before it reads and evicts, at least one of two sees the other.
func (c *cluster) read(ctx context.Context) (*simulate.Input, error) {
	if !c.cache.StaleSince().IsZero() {
		return nil, errors.New("a watch of the cluster fails, so the cluster's current state is not known: check the connection and your permissions")
	}
	c.takeChanged()
	objects, err := c.cache.Objects()
	if err == nil {
		err = objects.ReadOwners(ctx, c.client)
	}
	if err != nil {
		return nil, err
	}
	for _, node := range objects.Nodes {
		if err := c.checkHolder(node); err != nil {
			return nil, err
		}
	}
	return &objects.Input, nil
}

// errTimeout is for a wait that has reached its deadline.
var errTimeout = errors.New("timed out")

// await calls done after each change until it is true, and keeps the GPUs closed meanwhile.
func (c *cluster) await(ctx context.Context, deadline time.Time, done func() (bool, error)) error {
	for {
		if err := c.renew(ctx); err != nil {
			return err
		}
		if finished, err := done(); finished || err != nil {
			return err
		}
		if !time.Now().Before(deadline) {
			return errTimeout
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("stopped: %w", context.Cause(ctx))
		case <-c.wake:
		case <-time.After(min(time.Until(deadline), closeFor/8)):
		}
	}
}
