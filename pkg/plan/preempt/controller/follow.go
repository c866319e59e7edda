package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/plan/preempt"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// followAll follows the nodes that have changed or are due.
func (c *controller) followAll(ctx context.Context, changed map[string]bool) error {
	marked := c.cache.MarkedNodes()
	if c.nodes == nil {
		// A new cache may lack the last write of the leader before.
		names, err := c.api.markedNodes(ctx)
		if err != nil {
			return fmt.Errorf("list nodes: %w", err)
		}
		c.nodes, marked = map[string]*followed{}, append(marked, names...)
	}
	for _, name := range marked {
		if c.nodes[name] == nil {
			c.nodes[name] = &followed{again: c.now()}
		}
	}
	// All checks of a round share one decoding, as each reads anew what matters to it.
	decode := sync.OnceValues(c.decode)
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
		f := c.nodes[name]
		if !changed[name] && c.now().Before(f.again) {
			continue
		}
		f.again = c.now().Add(lookInterval)
		if err := c.follow(ctx, name, f, decode); err != nil {
			errs = append(errs, fmt.Errorf("node %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}

func (c *controller) follow(ctx context.Context, name string, f *followed, decode decoder) error {
	node, err := c.api.node(ctx, name)
	if apierrors.IsNotFound(err) {
		c.preemptor.Forget(name)
		delete(c.nodes, name)
		c.outdated = true
		return nil
	}
	if err != nil {
		return err
	}
	f.node = node
	site, err := c.readSite(ctx, node)
	if err != nil {
		return err
	}
	reserved := c.preemptor.Reserved()
	next, err := c.preemptor.Follow(site)
	if err != nil {
		klog.FromContext(ctx).Error(err, "A reservation is removed", "node", name)
	}
	c.outdated = c.outdated || reserved != c.preemptor.Reserved()
	switch {
	case next.Check && c.stale() == nil:
		steps, err := c.check(ctx, site, decode)
		return errors.Join(err, c.doInOrder(ctx, steps))
	case len(next.Steps) > 0:
		return c.doInOrder(ctx, next.Steps)
	case !next.Again.IsZero():
		f.again = next.Again
	case !slices.Contains(c.cache.MarkedNodes(), name):
		delete(c.nodes, name)
	}
	return nil
}

func (c *controller) readSite(ctx context.Context, node *corev1.Node) (site preempt.Site, err error) {
	site.Node = node
	for _, name := range preempt.Names(node) {
		pod, err := c.api.pod(ctx, name)
		if err == nil {
			site.Named = append(site.Named, pod)
		} else if !apierrors.IsNotFound(err) {
			return site, fmt.Errorf("read pod %s: %w", name, err)
		}
	}
	if record, err := reservation.Read(node); err == nil && len(record.Pods) > 0 {
		if site.Pods, err = c.api.podsOn(ctx, node.Name); err != nil {
			return site, fmt.Errorf("list its pods: %w", err)
		}
	}
	// A pod may have been bound between the two reads.
	for i, named := range site.Named {
		if j := slices.IndexFunc(site.Pods, func(pod *corev1.Pod) bool { return pod.UID == named.UID }); j >= 0 {
			site.Named[i] = site.Pods[j]
		}
	}
	if site.Now = c.now(); c.preemptor.NeedsSlices(site.Now, node) {
		if site.Slices, err = c.api.slicesOn(ctx, node.Name); err != nil {
			return site, fmt.Errorf("list its ResourceSlices: %w", err)
		}
	}
	return site, nil
}

func (c *controller) check(ctx context.Context, site preempt.Site, decode decoder) ([]preempt.Step, error) {
	cluster, err := c.snapshot(ctx, decode)
	if err == nil {
		err = c.refresh(ctx, &cluster.Input, site)
	}
	if err != nil {
		return nil, err
	}
	return c.preemptor.Check(ctx, cluster, site)
}

// doInOrder stops at the first step that is not taken.
func (c *controller) doInOrder(ctx context.Context, steps []preempt.Step) error {
	for _, step := range steps {
		if done, err := c.do(ctx, step); !done {
			return err
		}
	}
	return nil
}

func nameOf(pod *corev1.Pod) types.NamespacedName {
	return types.NamespacedName{Namespace: pod.Namespace, Name: pod.Name}
}
