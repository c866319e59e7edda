package simulate

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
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
	return p.find(ctx, q, p.nodeIndex(), nil)
}

// anywhere looks at nodes, then at node claims, and then opens one.
func (p *planner) anywhere(ctx context.Context, q *currentPod) (*attempt, error) {
	if found, err := p.onNode(ctx, q); found != nil || err != nil || len(q.class.fractions) == 0 {
		return found, err
	}
	if found, err := p.find(ctx, q, p.indexOfClaims, nil); found != nil || err != nil {
		return found, err
	}
	return p.openNodeClaim(ctx, q)
}

// With best fit, a plan may compare firstComparisons places, and comparisonsPerPod more for each pod.
// While these are used up, it only tries targets that are fuller than the best so far.
const firstComparisons, comparisonsPerPod = 20_000, 1

// find returns the first target on which a pod fits or, with best fit, the one with the least left over.
// It leaves out those in a set, which may be nil.
func (p *planner) find(ctx context.Context, q *currentPod, x *targetIndex, except *sieve.Set) (best *attempt, _ error) {
	if len(x.targets) == 0 {
		return nil, nil
	}
	s := p.newSearch(q, x)
	s.scan.Skip(except)
	var least *slack
	for i := range s.scan.Below(len(x.targets)) {
		t := x.targets[i]
		if t.host.Gone || best != nil && p.comparisons <= 0 && !t.left.less(best.target.left) {
			continue
		}
		found, err := s.visit(ctx, t)
		if err != nil || found != nil && p.policy == allocator.Predict {
			return found, err
		}
		if found == nil {
			continue
		}
		if alike := x.alike[t.likeness]; alike.Len() > 1 {
			s.scan.Skip(alike)
		}
		if best == nil {
			best = found
			continue
		}
		if least == nil {
			least = new(p.slack(best))
		}
		p.comparisons--
		if left := p.slack(found); left.less(*least) {
			best, least = found, &left
		}
	}
	return best, nil
}

// search is one pod's way through the targets of an index.
type search struct {
	planner *planner
	pod     *currentPod
	index   *targetIndex
	need    *need
	scan    sieve.Scan
	// refused and refusedFamily are the index's sets for the pod's class and family.
	refused, refusedFamily *sieve.Set
}

func (p *planner) newSearch(q *currentPod, x *targetIndex) *search {
	s := &search{
		planner: p, pod: q, index: x, need: p.needOf(q.podState),
		refused: entry(x.byClass, classKey{q.class, x.planned && p.cluster.mustFollow(q.podState)}), refusedFamily: entry(x.byFamily, q.class.family),
	}
	s.scan.Rooms, s.scan.Need = entry(x.rooms, s.need.kind), s.need.amounts
	if q.class.pods > 1 {
		s.scan.Lacking = s.refused
	}
	s.scan.Skip(s.refused)
	s.scan.Skip(s.refusedFamily)
	p.skipByRules(&s.scan, q, x)
	p.skipByLabels(&s.scan, q, x)
	return s
}

// visit tries the pod on a target. If it does not fit, visit notes for which pods that holds.
func (s *search) visit(ctx context.Context, t *target) (*attempt, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	p, q := s.planner, s.pod
	p.cluster.work++
	some, all := s.index.admits(q, t)
	if !some {
		return nil, nil
	}
	found, err := p.try(ctx, q, t, nil)
	if found != nil || err != nil {
		return found, err
	}
	if all {
		s.refused.Add(t.position)
	}
	if all && len(p.cluster.classes) <= p.cluster.fewClasses {
		return nil, nil
	}
	room := p.roomOf(t, s.need)
	s.scan.Rooms.Set(t.position, room)
	if q.class.family.classes == 1 || !room.Covers(s.need.amounts) {
		return nil, nil
	}
	fits, err := p.familyFits(ctx, q.podState, t)
	if err == nil && !fits {
		s.refusedFamily.Add(t.position)
	}
	return nil, err
}

// familyFits says whether a pod would fit on a target if it asked only for what its family has in common.
func (p *planner) familyFits(ctx context.Context, pod *podState, t *target) (bool, error) {
	bare := *pod
	bare.load = noderesources.Load{Requests: extendedRequests(pod), Ports: pod.load.Ports}
	if t.node != nil {
		found, err := p.try(ctx, &currentPod{podState: &bare}, t, nil)
		return found != nil, err
	}
	found, err := p.tryOptions(ctx, &currentPod{podState: &bare}, t, t.affordable(), nil)
	return found != nil, err
}

// newNodeClaim returns a node claim that is not part of the plan yet.
func (p *planner) newNodeClaim(options []*launchOption) *target {
	for i := len(p.nodeClaims) + 1; ; i++ {
		if name := fmt.Sprintf("new-%d", i); p.byName[name] == nil && !p.cluster.takenNames[name] {
			return &target{index: len(p.byName), name: name, options: options, budget: unknownPrice}
		}
	}
}
