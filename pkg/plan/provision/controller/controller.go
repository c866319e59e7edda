// Package controller runs the provisioner: it reads the cluster, asks package provision what to do,
// and writes that.
package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"
	"sigs.k8s.io/controller-runtime/pkg/log"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	metricsserver "sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"apportion.dev/apportion/internal/watchdog"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/provision"
	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// Name is the provisioner's name in Events, and the name of its Lease.
const Name = "apportion-provisioner"

const (
	// gatherTime lets changes that arrive together be handled in one round.
	gatherTime = 100 * time.Millisecond
	// followInterval is how often reserved NodeClaims are read while nothing else changes.
	followInterval = time.Second
)

// Options say what a provisioner works with.
type Options struct {
	provision.Options
	// LeaseNamespace is where the leader is elected; empty to run without an election.
	LeaseNamespace string
	// MetricsAddress is where /metrics is served, and HealthAddress /healthz and /readyz; "0" for nowhere.
	MetricsAddress, HealthAddress string
}

type controller struct {
	provisioner *provision.Provisioner
	cache       *live.Cache
	typed       kubernetes.Interface
	dynamic     dynamic.Interface
	events      record.EventRecorder
	metrics     *metrics
	watchdog    watchdog.Watchdog
	// blind is true while a leader does not know the state of the cluster.
	blind atomic.Bool
	// settled says that the last round went well, so that no reserved NodeClaim is unknown.
	settled bool
}

// Run provisions until ctx ends, or until it is no longer the leader, which is an error.
func Run(ctx context.Context, config *rest.Config, o Options) (err error) {
	log.SetLogger(klog.FromContext(ctx))
	c := &controller{provisioner: provision.New(o.Options)}
	if c.typed, err = kubernetes.NewForConfig(config); err != nil {
		return err
	}
	if c.dynamic, err = dynamic.NewForConfig(config); err != nil {
		return err
	}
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
	c.events = newRecorder(ctx, &typedcorev1.EventSinkImpl{Interface: c.typed.CoreV1().Events("")})
	c.metrics, err = newMetrics()
	if err := errors.Join(err, m.AddHealthzCheck("rounds", c.watchdog.Check), m.AddReadyzCheck("cluster", c.ready), m.Add(manager.RunnableFunc(c.lead))); err != nil {
		return err
	}
	return m.Start(ctx)
}

// ready is the readiness check. One that stands by passes it, or an update would wait for ever.
func (c *controller) ready(*http.Request) error {
	if c.blind.Load() {
		return errors.New("the cluster has not been read yet, or cannot be watched")
	}
	return nil
}

func (c *controller) lead(ctx context.Context) (err error) {
	c.blind.Store(true)
	queue := workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[struct{}](gatherTime, 10*time.Second))
	defer queue.ShutDown()
	defer context.AfterFunc(ctx, queue.ShutDown)()
	var round struct{}
	if c.cache, err = live.NewCache(ctx, c.typed, func(string) { queue.AddAfter(round, gatherTime) }); err != nil {
		return err
	}
	queue.Add(round)
	return c.cache.Run(ctx, func(ctx context.Context) error {
		for {
			if _, ended := queue.Get(); ended || ctx.Err() != nil {
				return nil
			}
			next, err := c.round(ctx)
			if ctx.Err() != nil {
				// Writes fail because the provisioner is stopping. The next one repeats them.
				return nil
			}
			if c.settled = err == nil; err != nil {
				klog.FromContext(ctx).Error(err, "A round failed and is tried again")
				c.metrics.errors.Inc()
				queue.AddRateLimited(round)
			} else if queue.Forget(round); !next.IsZero() {
				queue.AddAfter(round, time.Until(next))
			}
			queue.Done(round)
		}
	})
}

// round does what is due, and says when to run again if nothing changes.
func (c *controller) round(ctx context.Context) (next time.Time, _ error) {
	defer c.watchdog.Begin()()
	since := c.cache.StaleSince()
	c.blind.Store(!since.IsZero())
	if !since.IsZero() {
		return next, fmt.Errorf("the cluster cannot be watched since %s", since.Format(time.RFC3339))
	}
	// One NodeClaim that cannot be followed must not keep other pods from getting theirs.
	followErr := c.follow(ctx)
	waiting, err := c.waiting()
	if err != nil {
		return next, errors.Join(followErr, err)
	}
	if next = c.provisioner.NextPlan(time.Now(), waiting); !next.IsZero() && !next.After(time.Now()) {
		err, next = c.plan(ctx), time.Now()
	}
	if soon := time.Now().Add(followInterval); c.provisioner.Reserved() > 0 && (next.IsZero() || next.After(soon)) {
		next = soon
	}
	c.metrics.pending.Set(float64(len(waiting)))
	c.metrics.reserved.Set(float64(c.provisioner.Reserved()))
	return next, errors.Join(followErr, err)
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
	parts := []string{live.Unplaced}
	for _, claim := range claims {
		parts = append(parts, claim.Status.NodeName)
	}
	objects, err := c.cache.Objects(parts...)
	if err != nil {
		return err
	}
	return c.doAll(ctx, c.provisioner.Follow(&provision.Cluster{Now: time.Now(), Input: objects.Input, NodeClaims: claims}))
}

func (c *controller) plan(ctx context.Context) (err error) {
	cluster := &provision.Cluster{Now: time.Now()}
	if cluster.NodeClaims, err = list[karpenterv1.NodeClaim](ctx, c.dynamic.Resource(karpenterv1.NodeClaims), ""); err != nil {
		return fmt.Errorf("list NodeClaims: %w", err)
	}
	if cluster.NodePools, err = list[karpenterv1.NodePool](ctx, c.dynamic.Resource(karpenterv1.NodePools), provision.PoolLabel); err != nil {
		return fmt.Errorf("list NodePools: %w", err)
	}
	objects, err := c.cache.Objects()
	if err != nil {
		return err
	}
	for _, warning := range objects.Warnings {
		klog.FromContext(ctx).Info("Plans may be wrong", "warning", warning)
	}
	cluster.Input = objects.Input
	steps, err := c.provisioner.Plan(ctx, cluster)
	c.metrics.planning.Observe(time.Since(cluster.Now).Seconds())
	return errors.Join(err, c.doAll(ctx, steps))
}

func list[T any](ctx context.Context, client dynamic.ResourceInterface, labelSelector string) ([]*T, error) {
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
