// Package controller runs preemption: it reads the cluster, asks package preempt what to do, and
// writes that.
package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	runtimemetrics "sigs.k8s.io/controller-runtime/pkg/metrics"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/preempt"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/singleton"
	"apportion.dev/apportion/pkg/util/watchdog"
)

const (
	// lookInterval is the shortest time between looks at the pending pods, and the longest after an error.
	lookInterval = time.Second
	// idleInterval is the longest time between rounds, whose count shows that preemption works.
	idleInterval = time.Minute
	// requestTime is how long the API server may take to answer.
	requestTime = 20 * time.Second
)

// Options say what preemption works with.
type Options struct {
	preempt.Options
	// Component is the source of Events.
	Component string
	// NodeClaims says that the provisioner runs, whose NodeClaims name the pods that get a new node.
	NodeClaims bool
}

// snapshots is what the controller needs of a [live.Cache].
type snapshots interface {
	Objects(parts ...string) (*live.Objects, error)
	Outranked() (lowest int32, outranked bool)
	MarkedNodes() []string
	StaleSince() time.Time
}

type controller struct {
	preemptor *preempt.Preemptor
	api       api
	cache     snapshots
	events    record.EventRecorder
	metrics   *metrics
	now       func() time.Time
	// nodes are those that are marked, or that the cache may wrongly show as marked or unmarked. It is
	// nil until the API server has been asked for them.
	nodes map[string]*followed
	// looked is when the pending pods were last looked at, and due when a plan is due by that.
	looked, due time.Time
	// lowest is the lowest priority of a pod with claims at that time. outdated asks for another look.
	lowest   int32
	outdated bool

	mutex sync.Mutex
	// changed are the parts of the cache that have changed since the last round.
	changed map[string]bool

	loop   *singleton.Controller
	rounds watchdog.Watchdog
	blind  singleton.Blind
}

// followed is a node that is read from the API server.
type followed struct {
	// node is nil while it is not known, as after a write without an answer.
	node  *corev1.Node
	again time.Time
}

func newController(o preempt.Options, api api) *controller {
	c := &controller{preemptor: preempt.New(o), api: api, metrics: newMetrics(), now: time.Now, changed: map[string]bool{}}
	c.loop = &singleton.Controller{Name: "preemption", Round: c.round, Now: c.now, MaxBackoff: lookInterval}
	return c
}

// Add makes a manager preempt while it is the leader. Until then it reads nothing.
func Add(m manager.Manager, o Options) error {
	config := rest.CopyConfig(m.GetConfig())
	config.ContentType = runtime.ContentTypeProtobuf
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	server := &apiServer{client: client}
	if o.NodeClaims {
		if server.nodeClaims, err = metadata.NewForConfig(config); err != nil {
			return err
		}
	}
	c := newController(o.Options, server)
	lead := func(ctx context.Context) error {
		c.events = singleton.NewRecorder(ctx, &typedcorev1.EventSinkImpl{Interface: client.CoreV1().Events("")}, o.Component)
		return c.lead(ctx, client)
	}
	return errors.Join(c.metrics.register(runtimemetrics.Registry), m.AddHealthzCheck("preemption", c.rounds.Check),
		m.AddReadyzCheck("preemption", c.blind.Check), m.Add(manager.RunnableFunc(lead)))
}

func (c *controller) lead(ctx context.Context, client kubernetes.Interface) error {
	c.blind.Store(true)
	cache, err := live.NewCache(ctx, client, c.notice)
	if err == nil && len(cache.Warnings()) > 0 {
		// Without disruption budgets, quotas or volumes, pods would be evicted in vain.
		err = errors.New(strings.Join(cache.Warnings(), "; "))
	}
	if ctx.Err() != nil {
		return nil
	}
	if err != nil {
		return fmt.Errorf("preemption cannot read the cluster: %w; the chart grants that with preemption.enabled", err)
	}
	c.cache = cache
	return cache.Run(ctx, c.loop.Start)
}

// notice is told that a part of the cache has changed.
func (c *controller) notice(part string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.changed[part] = true
	c.loop.Wake()
}

func (c *controller) takeChanges() map[string]bool {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	changed := c.changed
	c.changed = map[string]bool{}
	return changed
}

// round does what is due, and says when to run again if nothing changes.
func (c *controller) round(ctx context.Context) (next time.Time, err error) {
	defer c.rounds.Begin()()
	changed := c.takeChanges()
	c.outdated = c.outdated || changed[live.Unplaced]
	// Reservations end on a stale cache too, as they are followed without it.
	err = errors.Join(c.followAll(ctx, changed), c.stale())
	c.blind.Store(c.stale() != nil)
	next = c.now().Add(idleInterval)
	if c.nodes != nil && c.stale() == nil {
		look, planErr := c.planIfDue(ctx)
		next, err = earlier(next, look), errors.Join(err, planErr)
	}
	for _, f := range c.nodes {
		next = earlier(next, f.again)
	}
	c.metrics.reserved.Set(float64(c.preemptor.Reserved()))
	c.metrics.waiting.Set(float64(c.preemptor.Waiting()))
	if err != nil {
		c.metrics.errors.Inc()
		return earlier(next, c.now().Add(lookInterval)), err
	}
	c.metrics.rounds.Inc()
	return next, nil
}

// earlier takes the zero time for never.
func earlier(a, b time.Time) time.Time {
	if !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

func (c *controller) stale() error {
	if since := c.cache.StaleSince(); !since.IsZero() {
		return fmt.Errorf("no pod is evicted, as the cluster cannot be watched since %s", since.Format(time.RFC3339))
	}
	return nil
}

// planIfDue returns when it is to be called again even if nothing changes; zero for never.
func (c *controller) planIfDue(ctx context.Context) (time.Time, error) {
	lowest, outranked := c.cache.Outranked()
	if !outranked {
		c.lowest, c.due = math.MaxInt32, c.preemptor.Due(c.now(), &simulate.Input{}, 0)
		return time.Time{}, nil
	}
	if !c.outdated && lowest == c.lowest && (c.due.IsZero() || c.now().Before(c.due)) {
		return c.due, nil
	}
	if next := c.looked.Add(lookInterval); c.now().Before(next) {
		return next, nil
	}
	pending, err := c.cache.Objects(live.Unplaced)
	if err != nil {
		return time.Time{}, err
	}
	c.looked, c.lowest, c.outdated = c.now(), lowest, false
	c.due = c.preemptor.Due(c.looked, &pending.Input, lowest)
	if c.due.IsZero() || c.due.After(c.looked) {
		return c.due, nil
	}
	// A node that is not known may have a reservation for any pod.
	unknown := slices.ContainsFunc(slices.Collect(maps.Values(c.nodes)), func(f *followed) bool { return f.node == nil })
	if !unknown && !c.preemptor.Busy() {
		err = c.plan(ctx)
		c.looked = c.now()
	}
	return c.looked.Add(lookInterval), err
}

func (c *controller) plan(ctx context.Context) error {
	began := c.now()
	cluster, err := c.snapshot(ctx, c.decode)
	if err != nil {
		return err
	}
	steps, err := c.preemptor.Plan(ctx, cluster)
	c.metrics.planning.Observe(c.now().Sub(began).Seconds())
	errs := []error{err}
	for _, step := range steps {
		_, err := c.do(ctx, step)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
