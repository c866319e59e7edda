package simulate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

const (
	// ordinaryPod is the time that each step for a pod has for free, so that a large workload of
	// ordinary pods never runs out of time.
	ordinaryPod = 2 * time.Millisecond
	// classesPerNamespace is how many classes may use up their time before their namespace has none.
	classesPerNamespace = 3
)

// stopwatch charges the time that pods take to their classes and namespaces ([Options.PodTimeLimit]).
type stopwatch struct {
	namespaces map[string]time.Duration
	// timer ends the work that is under way, at deadline.
	timer    *time.Timer
	deadline time.Time
	// deviceClasses has a claim for each DeviceClass that pending pods name.
	deviceClasses []*resourceapi.ResourceClaim
}

// limited does work for a pod, with a context that ends when the pod's time is up. Then the pod's class
// has timed out, which is no error.
func (c *cluster) limited(ctx context.Context, pod *podState, work func(context.Context) error) error {
	limit, w, class := c.settings.PodTimeLimit, &c.stopwatch, pod.class
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if limit <= 0 {
		return work(ctx)
	}
	ofClass, ofNamespace := limit-class.spent, classesPerNamespace*limit-w.namespaces[pod.name.Namespace]
	left := min(ofClass, ofNamespace)
	if left > 0 {
		inner, cancel := context.WithCancel(ctx)
		defer cancel()
		w.deadline, w.timer = time.Now().Add(left+ordinaryPod), time.AfterFunc(left+ordinaryPod, cancel)
		err := work(inner)
		w.timer.Stop()
		w.timer = nil
		excess := left - time.Until(w.deadline)
		class.spent = max(0, class.spent+excess)
		w.namespaces[pod.name.Namespace] = max(0, w.namespaces[pod.name.Namespace]+excess)
		if err == nil || ctx.Err() != nil || inner.Err() == nil {
			return err
		}
	}
	class.timedOut = fmt.Sprintf("planning for it took more than %s: make the selectors of its claims and its affinity simpler", limit)
	if ofNamespace < ofClass {
		class.timedOut = fmt.Sprintf("planning for the pods of its namespace took more than %s: make the selectors of their claims and their affinities simpler", classesPerNamespace*limit)
	}
	return nil
}

// readDevices reads a node's devices and evaluates the DeviceClasses on them, off the clock. That takes
// long in a large cluster, and is no fault of the pod that comes first.
func (p *planner) readDevices(ctx context.Context, t *target) error {
	w := &p.cluster.stopwatch
	if w.timer == nil || p.read.Has(t.index) || !w.timer.Stop() {
		return nil
	}
	left := time.Until(w.deadline)
	defer func() {
		w.deadline = time.Now().Add(left)
		w.timer.Reset(left)
	}()
	p.read.Add(t.index)
	for i := range w.deviceClasses {
		if _, err := p.alloc.SelectorFails(ctx, t.node, w.deviceClasses[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// startStopwatch does for the instance types what readDevices does for a node.
func (c *cluster) startStopwatch(ctx context.Context) error {
	w := &c.stopwatch
	if c.settings.PodTimeLimit <= 0 {
		return nil
	}
	named := map[string]bool{}
	for _, pod := range c.pending {
		claims, _ := pod.claimsOn(nil, c.claims)
		for _, claim := range claims {
			for _, r := range alternativesOf(claim) {
				named[r.DeviceClassName] = true
			}
		}
	}
	maps.DeleteFunc(named, func(name string, _ bool) bool {
		return !slices.ContainsFunc(c.in.Classes, func(class *resourceapi.DeviceClass) bool { return class.Name == name })
	})
	on := allocator.Target{ID: c.empty.newNodeClaim(nil).name, NoReasons: true}
	for _, o := range c.options {
		on.InstanceTypes = append(on.InstanceTypes, &o.InstanceType)
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		claim := claimFor(name, nil)
		w.deviceClasses = append(w.deviceClasses, claim)
		if len(c.options) == 0 {
			continue
		}
		if _, err := c.empty.alloc.Allocate(ctx, on, []*resourceapi.ResourceClaim{claim}); err != nil {
			return fmt.Errorf("read the instance types: %w", err)
		}
	}
	return nil
}
