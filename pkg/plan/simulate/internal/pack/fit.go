package pack

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Attempt is a place for a pod that has not been committed yet.
type Attempt struct {
	*CurrentPod
	target *Target
	Result *allocator.Result
	// options are the node claim's surviving options, in their order.
	options  []*newnodes.Option
	requests corev1.ResourceList
}

// Refusals says why a pod does not fit on each option, or on a node (key nil). The map itself is
// nil when the reasons are not needed.
type Refusals map[*newnodes.Option]allocator.Dropped

func (r Refusals) add(o *newnodes.Option, reason string) {
	if r != nil {
		r[o] = allocator.Dropped{Reason: reason}
	}
}

// Try checks whether a pod fits on a target, and returns nil if it does not.
func (p *Planner) Try(ctx context.Context, q *CurrentPod, t *Target, why Refusals) (*Attempt, error) {
	if t.Node == nil {
		open, affordable := p.openOptions(q, t, why)
		if !affordable && why == nil {
			return nil, nil
		}
		return p.tryOptions(ctx, q, t, open, why)
	}
	outcome, err := p.TryNode(ctx, q.PodInfo, q.Filter, &t.NodeInfo, snapshot.Detail(why != nil))
	if outcome.Result == nil {
		if why != nil {
			why[nil] = outcome.Dropped
		}
		return nil, err
	}
	return &Attempt{CurrentPod: q, target: t, Result: outcome.Result, requests: outcome.Requests}, nil
}

// openOptions returns the options of a node claim that are available and that the placement of other pods
// allows. affordable says whether one of them is within its budget.
func (p *Planner) openOptions(q *CurrentPod, t *Target, why Refusals) (open []*newnodes.Option, affordable bool) {
	for _, o := range t.Options {
		_, fits := q.class.fractionOf(o)
		if !fits && why == nil {
			continue
		}
		var excluded string
		if fits && (t.Host == nil || !p.Cluster.MustFollow(q.PendingPod)) {
			excluded = q.class.exclusion(o)
		}
		if excluded != "" && why == nil {
			continue
		}
		var residents []*topology.Pod
		if t.Host == nil { // Later they are on its host.
			residents = o.Daemons.Residents
		}
		if why == nil && len(residents) == 0 && !q.Filter.Allows(o.Node.Labels, t.Name) {
			continue // without the cost of putting it in words
		}
		// The exclusion comes last: it would be no reason for an option that the pod cannot use anyway.
		if reason := cmp.Or(p.unavailable(t, o), q.Filter.RefusalBeside(o.Node.Labels, t.Name, residents), excluded); reason != "" {
			why.add(o, reason)
			continue
		}
		open, affordable = append(open, o), affordable || o.Cost() <= t.budget
	}
	return open, affordable
}

func (p *Planner) tryOptions(ctx context.Context, q *CurrentPod, t *Target, options []*newnodes.Option, why Refusals) (*Attempt, error) {
	claims, requests := q.ClaimsOn(nil, p.Cluster.Claims)
	filter := snapshot.NewFilter(q.PodInfo, requests, t.Load)
	a := &Attempt{CurrentPod: q, target: t, requests: requests}
	on := allocator.Target{ID: t.Name, Selectors: q.Selectors, NoReasons: why == nil}
	for _, o := range options {
		if !filter.Allows(&o.Site) {
			if why != nil {
				why.add(o, filter.First(&o.Site).Reason)
			}
			continue
		}
		a.options, on.InstanceTypes = append(a.options, o), append(on.InstanceTypes, &o.InstanceType)
	}
	if len(a.options) == 0 {
		return nil, nil
	}
	var err error
	if a.Result, err = p.Alloc.Allocate(ctx, on, claims); err != nil {
		return nil, fmt.Errorf("place pod %s on a new node: %w", q.Name, err)
	}
	dropped := a.Result.Dropped // in the same order
	a.options = slices.DeleteFunc(a.options, func(o *newnodes.Option) bool {
		if len(dropped) == 0 || dropped[0].InstanceType != o.Name {
			return false
		}
		if why != nil {
			why[o] = dropped[0]
		}
		if why != nil && t.Host == nil && err == nil {
			why[o], err = o.WithHint(ctx, p.Alloc, dropped[0], on, claims)
		}
		dropped = dropped[1:]
		return true
	})
	if err != nil {
		return nil, err
	}
	if len(a.options) == 0 || a.options[0].Cost() > t.budget {
		return nil, nil
	}
	if first := a.options[0]; len(t.pods) == 0 && first.Type.Pool != nil && !usesOwn(PlacementsOn(a.Result, first.Name)[0]) {
		for _, o := range a.options {
			why.add(o, "the pod needs none of its devices")
		}
		return nil, nil
	}
	return a, nil
}

func usesOwn(placement allocator.Placement) bool {
	for _, claim := range placement.Claims {
		for _, d := range claim.Devices {
			if d.Template {
				return true
			}
		}
	}
	return false
}
