package snapshot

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

// Limited does work for a pod, with a context that ends when the pod's time is up. Then the pod's class
// has timed out, which is no error.
func (s *Snapshot) Limited(ctx context.Context, pod *PodInfo, work func(context.Context) error) error {
	limit, w, class := s.Settings.PodTimeLimit, &s.stopwatch, pod.Class
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if limit <= 0 {
		return work(ctx)
	}
	ofClass, ofNamespace := limit-class.spent, classesPerNamespace*limit-w.namespaces[pod.Name.Namespace]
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
		w.namespaces[pod.Name.Namespace] = max(0, w.namespaces[pod.Name.Namespace]+excess)
		if err == nil || ctx.Err() != nil || inner.Err() == nil {
			return err
		}
	}
	class.TimedOut = fmt.Sprintf("planning for it took more than %s: make the selectors of its claims and its affinity simpler", limit)
	if ofNamespace < ofClass {
		class.TimedOut = fmt.Sprintf("planning for the pods of its namespace took more than %s: make the selectors of their claims and their affinities simpler", classesPerNamespace*limit)
	}
	return nil
}

// WarmUp reads a node's devices and evaluates the DeviceClasses on them, off the clock. That takes
// long in a large cluster, and is no fault of the pod that comes first.
func (p *State) WarmUp(ctx context.Context, t *NodeInfo) error {
	w := &p.Snapshot.stopwatch
	if w.timer == nil || p.read.Has(t.Index) || !w.timer.Stop() {
		return nil
	}
	left := time.Until(w.deadline)
	defer func() {
		w.deadline = time.Now().Add(left)
		w.timer.Reset(left)
	}()
	p.read.Add(t.Index)
	for i := range w.deviceClasses {
		if _, err := p.Alloc.SelectorFails(ctx, t.Node, w.deviceClasses[i:i+1]); err != nil {
			return err
		}
	}
	return nil
}

// StartStopwatch does for the instance types of a target what warmUp does for a node.
func (p *State) StartStopwatch(ctx context.Context, on allocator.Target) error {
	s := p.Snapshot
	w := &s.stopwatch
	if s.Settings.PodTimeLimit <= 0 {
		return nil
	}
	named := map[string]bool{}
	for _, pod := range s.Pending {
		claims, _ := pod.ClaimsOn(nil, s.Claims)
		for _, claim := range claims {
			for _, r := range AlternativesOf(claim) {
				named[r.DeviceClassName] = true
			}
		}
	}
	maps.DeleteFunc(named, func(name string, _ bool) bool {
		return !slices.ContainsFunc(s.Input.Classes, func(class *resourceapi.DeviceClass) bool { return class.Name == name })
	})
	for _, name := range slices.Sorted(maps.Keys(named)) {
		claim := claimFor(name, nil)
		w.deviceClasses = append(w.deviceClasses, claim)
		if len(on.InstanceTypes) == 0 {
			continue
		}
		if _, err := p.Alloc.Allocate(ctx, on, []*resourceapi.ResourceClaim{claim}); err != nil {
			return fmt.Errorf("read the instance types: %w", err)
		}
	}
	return nil
}

// ResetNamespaces gives each namespace its time again.
func (s *Snapshot) ResetNamespaces() { clear(s.stopwatch.namespaces) }
