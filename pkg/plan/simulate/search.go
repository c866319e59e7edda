package simulate

import (
	"context"
	"fmt"
	"math/big"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// currentPod is a pod at the moment when it is placed.
type currentPod struct {
	*podState
	filter topology.Filter
}

func (p *planner) current(pod *podState) *currentPod {
	var possible []*corev1.Node
	if len(pod.pod.Spec.TopologySpreadConstraints) > 0 {
		for _, o := range pod.class.options {
			if p.unavailable(&target{}, o) == "" {
				possible = append(possible, o.node)
			}
		}
	}
	return &currentPod{pod, p.topology.Filter(pod.topology, possible)}
}

func (p *planner) onNode(ctx context.Context, q *currentPod) (*attempt, error) {
	return p.find(ctx, q, p.nodes)
}

// anywhere looks at nodes, then at node claims, and then opens one.
func (p *planner) anywhere(ctx context.Context, q *currentPod) (*attempt, error) {
	for _, targets := range [][]*target{p.nodes, p.nodeClaims} {
		if found, err := p.find(ctx, q, targets); found != nil || err != nil {
			return found, err
		}
	}
	return p.openNodeClaim(ctx, q)
}

// find returns the first target on which a pod fits or, with best fit, the one with the least left over.
//
// A target only gets fuller, so it is not asked twice for pods of one class, unless the answer
// depended on where other pods are.
func (p *planner) find(ctx context.Context, q *currentPod, targets []*target) (best *attempt, _ error) {
	if p.rejected[q.class] == nil {
		p.rejected[q.class] = new(big.Int)
	}
	rejected := p.rejected[q.class]
	var least slack
	for _, t := range targets {
		if rejected.Bit(t.index) == 1 || t.host.Gone {
			continue
		}
		some, all := q.admitted(t)
		if !some {
			continue
		}
		found, err := p.try(ctx, q, t, nil)
		switch {
		case err != nil || found != nil && p.policy == allocator.Predict:
			return found, err
		case found != nil:
			if s := p.slack(found); best == nil || s.less(least) {
				best, least = found, s
			}
		case all:
			rejected.SetBit(rejected, t.index, 1)
		}
	}
	return best, nil
}

// admitted says whether the placement of other pods allows some, or all, of what a target may become.
func (q *currentPod) admitted(t *target) (some, all bool) {
	switch {
	case q.filter.Empty():
		return true, true
	case t.node != nil:
		all = q.filter.Refusal(t.node.Labels, "") == ""
		return all, all
	case t.pinned:
		all = q.filter.Refusal(t.host.Node.Labels, t.name) == ""
		return all, all
	}
	return true, !slices.ContainsFunc(t.options, func(o *launchOption) bool { return q.filter.Refusal(o.node.Labels, t.name) != "" })
}

// newNodeClaim returns a node claim that is not part of the plan yet.
func (p *planner) newNodeClaim(options []*launchOption) *target {
	for i := len(p.nodeClaims) + 1; ; i++ {
		if name := fmt.Sprintf("new-%d", i); p.byName[name] == nil && !p.cluster.takenNames[name] {
			return &target{index: len(p.byName), name: name, options: options, budget: unknownPrice}
		}
	}
}
