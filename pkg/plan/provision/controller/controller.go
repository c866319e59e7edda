// Package controller runs the provisioner: it reads the cluster, asks package provision what to do,
// and writes that.
package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	typedcorev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/record"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/util/singleton"
	"apportion.dev/apportion/pkg/util/watchdog"
)

// Name is the provisioner's name in Events, and the name of its Lease.
const Name = "apportion-provisioner"

const (
	// followInterval is how often reserved NodeClaims are read while nothing else changes.
	followInterval = time.Second
	// idleInterval is the longest time between rounds, whose count shows that the provisioner works.
	idleInterval = time.Minute
	// overdueTime is how long a plan may run before rounds no longer count as working.
	overdueTime = 5 * time.Minute
	// requestTime is how long the API server may take to answer.
	requestTime = time.Minute
)

// Options say what a provisioner works with.
type Options struct {
	provision.Options
	// InitializeOnly has it do nothing but mark Karpenter's idle GPU nodes as initialized.
	InitializeOnly bool
	// LeaseNamespace is where the leader is elected; empty to run without an election.
	LeaseNamespace string
	// MetricsAddress is where /metrics is served, and HealthAddress /healthz and /readyz; "0" for nowhere.
	MetricsAddress, HealthAddress string
	// StateNamespace has the ConfigMap [StateName]; if empty, pauses end with the process. Whoever may
	// write there can end pauses and make them.
	StateNamespace string
	// Now is the clock of pauses and time limits; nil for the machine's.
	Now func() time.Time
}

type controller struct {
	provisioner *provision.Provisioner
	initializer *provision.Initializer
	cache       *live.Cache
	typed       kubernetes.Interface
	dynamic     dynamic.Interface
	events      record.EventRecorder
	metrics     *metrics
	store       *store
	now         func() time.Time
	// rounds watches the loop, and plans the goroutine that plans.
	rounds, plans watchdog.Watchdog
	// planning is the plan under way, if there is one.
	planning *planning
	// wake starts a round soon.
	wake     func()
	planners sync.WaitGroup
	blind    singleton.Blind
	// settled says that the last round went well, so that no reserved NodeClaim is unknown.
	settled bool
	// followed says that the launches of an earlier process have been compared with all pods.
	followed bool
}

// planning is a plan that is made apart from the rounds, which it would keep from their NodeClaims.
type planning struct {
	*provision.Planning
	began time.Time
	done  atomic.Bool
}

func newController(o Options, typed kubernetes.Interface, dynamic dynamic.Interface, events record.EventRecorder) *controller {
	c := &controller{provisioner: provision.New(o.Options), initializer: provision.NewInitializer(o.Options), typed: typed, dynamic: dynamic, events: events, metrics: newMetrics(), now: o.Now}
	if c.now == nil {
		c.now = time.Now
	}
	c.store = &store{provisioner: c.provisioner}
	if o.StateNamespace != "" {
		c.store.client = typed.CoreV1().ConfigMaps(o.StateNamespace)
	}
	return c
}

// Run provisions until ctx ends, or until it is no longer the leader, which is an error.
func Run(ctx context.Context, config *rest.Config, o Options) error {
	log.SetLogger(klog.FromContext(ctx))
	typed, err := kubernetes.NewForConfig(config)
	if err != nil {
		return err
	}
	untyped, err := dynamic.NewForConfig(config)
	if err != nil {
		return err
	}
	c := newController(o, typed, untyped, singleton.NewRecorder(ctx, &typedcorev1.EventSinkImpl{Interface: typed.CoreV1().Events("")}, Name))
	if _, err := list[karpenterv1.NodePool](ctx, c.dynamic.Resource(karpenterv1.NodePools), ""); err != nil {
		return fmt.Errorf("list NodePools: %w; the provisioner needs Karpenter with its API %s", err, karpenterv1.GroupVersion)
	}
	m, err := manager.New(config, manager.Options{
		Metrics: metricsserver.Options{BindAddress: o.MetricsAddress}, HealthProbeBindAddress: o.HealthAddress,
		LeaderElection: o.LeaseNamespace != "", LeaderElectionNamespace: o.LeaseNamespace, LeaderElectionID: Name, LeaderElectionReleaseOnCancel: true,
	})
	if err != nil {
		return err
	}
	lead := c.lead
	if o.InitializeOnly {
		lead = c.onlyInitialize
	}
	defer c.metrics.unregister()
	if err := errors.Join(c.metrics.register(), m.AddHealthzCheck("rounds", c.rounds.Check), m.AddHealthzCheck("plans", c.plans.Check),
		m.AddReadyzCheck("cluster", c.blind.Check), m.Add(manager.RunnableFunc(lead))); err != nil {
		return err
	}
	return m.Start(ctx)
}

func (c *controller) lead(ctx context.Context) (err error) {
	c.blind.Store(true)
	loop := &singleton.Controller{Name: "provisioner", Round: c.reconcile, Now: c.now, MaxBackoff: 10 * time.Second}
	c.wake = loop.Wake
	if c.cache, err = live.NewCache(ctx, c.typed, func(string) { c.wake() }); err != nil {
		return err
	}
	return c.cache.Run(ctx, func(ctx context.Context) error {
		defer c.planners.Wait()
		go c.initializeNodes(ctx, allNodes{c.cache})
		return loop.Start(ctx)
	})
}

func (c *controller) reconcile(ctx context.Context) (time.Time, error) {
	next, err := c.round(ctx)
	c.settled = err == nil
	if err != nil && ctx.Err() == nil {
		c.metrics.errors.Inc()
	}
	return next, err
}

// round does what is due, and says when to run again if nothing changes.
func (c *controller) round(ctx context.Context) (next time.Time, _ error) {
	defer c.rounds.Begin()()
	since := c.cache.StaleSince()
	c.blind.Store(!since.IsZero())
	if !since.IsZero() {
		return next, fmt.Errorf("the cluster cannot be watched since %s", since.Format(time.RFC3339))
	}
	if err := c.store.read(ctx, c.now()); err != nil {
		return next, err
	}
	// One NodeClaim that cannot be followed must not keep other pods from getting theirs.
	errs := []error{c.follow(ctx), c.endPlan(ctx)}
	waiting, err := c.waiting()
	if err != nil {
		return next, errors.Join(append(errs, err)...)
	}
	now := c.now()
	next = now.Add(idleInterval)
	if c.provisioner.Reserved() > 0 {
		next = now.Add(followInterval)
	}
	switch due := c.provisioner.NextPlan(now, waiting); {
	case due.IsZero() || c.planning != nil:
	case !due.After(now):
		errs = append(errs, c.beginPlan(ctx))
	case due.Before(next):
		next = due
	}
	err = errors.Join(append(errs, c.store.write(ctx))...)
	if err == nil && (c.planning == nil || time.Since(c.planning.began) < overdueTime) {
		c.metrics.rounds.Inc()
	}
	c.metrics.observe(c.provisioner, now, len(waiting))
	return next, err
}

func (c *controller) waiting() ([]*corev1.Pod, error) {
	objects, err := c.cache.Objects(live.Unplaced)
	if err != nil {
		return nil, err
	}
	return c.provisioner.Waiting(&objects.Input), nil
}

func (c *controller) follow(ctx context.Context) error {
	if c.settled && c.provisioner.Reserved() == 0 {
		return nil
	}
	claims, err := list[karpenterv1.NodeClaim](ctx, c.dynamic.Resource(karpenterv1.NodeClaims), provision.ReservedLabel)
	if err != nil {
		return fmt.Errorf("list NodeClaims: %w", err)
	}
	var parts []string // all
	if c.followed || c.provisioner.Reserved() == 0 {
		parts = []string{live.Unplaced}
		for _, claim := range claims {
			parts = append(parts, claim.Status.NodeName)
		}
		for _, pod := range c.provisioner.Awaited() {
			parts = append(parts, c.cache.PartOfPod(pod))
		}
		slices.Sort(parts)
	}
	objects, err := c.cache.Objects(slices.Compact(parts)...)
	if err != nil {
		return err
	}
	c.followed = true
	return c.doAll(ctx, c.provisioner.Follow(&provision.Cluster{Now: c.now(), Input: objects.Input, NodeClaims: claims, CloudErrors: c.cloudErrors(ctx, claims)}))
}

// beginPlan reads the cluster, and starts the goroutine that plans.
func (c *controller) beginPlan(ctx context.Context) (err error) {
	cluster, began := &provision.Cluster{Now: c.now()}, time.Now()
	if cluster.NodeClaims, err = list[karpenterv1.NodeClaim](ctx, c.dynamic.Resource(karpenterv1.NodeClaims), ""); err != nil {
		return fmt.Errorf("list NodeClaims: %w", err)
	}
	if cluster.NodePools, err = list[karpenterv1.NodePool](ctx, c.dynamic.Resource(karpenterv1.NodePools), ""); err != nil {
		return fmt.Errorf("list NodePools: %w", err)
	}
	cluster.CloudErrors = c.cloudErrors(ctx, cluster.NodeClaims)
	cluster.EC2NodeClasses = c.ec2NodeClasses(ctx, cluster.NodePools)
	objects, err := c.cache.Objects()
	if err != nil {
		return err
	}
	for _, warning := range objects.Warnings {
		klog.FromContext(ctx).Info("Plans may be wrong", "warning", warning)
	}
	cluster.Input = objects.Input
	plan := &planning{Planning: c.provisioner.BeginPlan(cluster), began: began}
	c.planning = plan
	c.planners.Go(func() {
		defer c.plans.Begin()()
		plan.Run(ctx)
		plan.done.Store(true)
		c.wake()
	})
	return nil
}

// endPlan carries out the plan under way if it is ready.
func (c *controller) endPlan(ctx context.Context) error {
	plan := c.planning
	if plan == nil || !plan.done.Load() {
		return nil
	}
	c.planning = nil
	steps, err := c.provisioner.EndPlan(plan.Planning)
	took := time.Since(plan.began)
	err = errors.Join(err, c.doAll(ctx, steps))
	c.metrics.planning.Observe(took.Seconds())
	return err
}

func list[T any](ctx context.Context, client dynamic.ResourceInterface, labelSelector string) ([]*T, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	found, err := client.List(ctx, metav1.ListOptions{LabelSelector: labelSelector})
	if err != nil {
		return nil, err
	}
	all := make([]*T, len(found.Items))
	for i, item := range found.Items {
		all[i] = new(T)
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(item.Object, all[i]); err != nil {
			return nil, fmt.Errorf("%s: %w", item.GetName(), err)
		}
	}
	return all, nil
}
