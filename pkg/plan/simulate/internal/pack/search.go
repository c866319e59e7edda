package pack

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// CurrentPod is a pod at the moment when it is placed.
type CurrentPod struct {
	*PendingPod
	Filter topology.Filter
}

func (p *Planner) Current(pod *PendingPod) *CurrentPod {
	var possible []*corev1.Node
	if len(pod.Pod.Spec.TopologySpreadConstraints) > 0 {
		for _, o := range pod.class.options {
			if p.unavailable(&Target{}, o) == "" {
				possible = append(possible, o.Node)
			}
		}
	}
	return &CurrentPod{pod, p.Topology.Filter(pod.Topology, possible)}
}

func (p *Planner) onNode(ctx context.Context, q *CurrentPod) (*Attempt, error) {
	return p.find(ctx, q, p.nodeIndex(), nil)
}

// anywhere looks at nodes, then at node claims, and then opens one.
func (p *Planner) anywhere(ctx context.Context, q *CurrentPod) (*Attempt, error) {
	if found, err := p.onNode(ctx, q); found != nil || err != nil || len(q.class.fractions) == 0 || q.noNewNode {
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
func (p *Planner) find(ctx context.Context, q *CurrentPod, x *targetIndex, except *sieve.Set) (best *Attempt, _ error) {
	if len(x.targets) == 0 {
		return nil, nil
	}
	s := p.newSearch(q, x)
	scan := &s.scan
	if p.Cluster.Exhaustive {
		scan = &sieve.Scan{}
	}
	scan.Skip(except)
	if p.policy == allocator.Predict {
		return s.first(ctx, scan)
	}

	var least *slack
	for i := range scan.Below(len(x.targets)) {
		t := x.targets[i]
		if t.Host.Gone || best != nil && p.comparisons <= 0 && !t.left.less(best.target.left) {
			continue
		}
		found, err := s.visit(ctx, t)
		if err != nil {
			return nil, err
		}
		if found == nil {
			continue
		}
		// Targets with the same signature would be left with the same, and the first wins a tie.
		if alike := x.alike[t.signature]; alike.Len() > 1 {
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

// first returns the first target on which the pod fits. On nodes that exist, a pod that spreads goes on
// to a node whose GPUs have fewer pods, as kube-scheduler's score has it. That uses up comparisons, so
// that a large plan stays fast.
func (s *search) first(ctx context.Context, scan *sieve.Scan) (best *Attempt, _ error) {
	for i := range scan.Below(len(s.index.targets)) {
		t := s.index.targets[i]
		if t.Host.Gone {
			continue
		}
		found, err := s.visit(ctx, t)
		if err != nil {
			return nil, err
		}
		if found == nil {
			continue
		}

		if best == nil || found.spreadRank() < best.spreadRank() {
			best = found
		}
		if best.spreadRank() == 0 || s.index.planned || s.planner.comparisons <= 0 {
			break
		}
		s.planner.comparisons--
	}
	return best, nil
}

func (a *Attempt) spreadRank() (rank int) {
	if a.Result == nil || len(a.Result.Survivors) == 0 {
		return 0
	}
	for _, claim := range a.Result.Survivors[0].Placements[0].Claims {
		for _, device := range claim.Devices {
			rank += gpurequest.SpreadRank(device.Request)
		}
	}
	return rank
}

// search is one pod's way through the targets of an index.
type search struct {
	planner *Planner
	pod     *CurrentPod
	index   *targetIndex
	need    *need
	scan    sieve.Scan
	// refused and refusedFamily are the index's sets for the pod's class and family.
	refused, refusedFamily *sieve.Set
}

func (p *Planner) newSearch(q *CurrentPod, x *targetIndex) *search {
	s := &search{
		planner: p, pod: q, index: x, need: p.needOf(q.PendingPod),
		refused: entry(x.byClass, classKey{q.class, x.planned && p.Cluster.MustFollow(q.PendingPod)}), refusedFamily: entry(x.byFamily, q.class.family),
	}
	s.scan.Rooms, s.scan.Need = entry(x.rooms, s.need.kind), s.need.amounts
	if q.class.Pods > 1 {
		s.scan.Lacking = s.refused
	}
	s.scan.Skip(s.refused)
	s.scan.Skip(s.refusedFamily)
	p.skipByRules(&s.scan, q, x)
	p.skipByLabels(&s.scan, q, x)
	return s
}

// visit tries the pod on a target. If it does not fit, visit notes for which pods that holds.
func (s *search) visit(ctx context.Context, t *Target) (*Attempt, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	p, q := s.planner, s.pod
	p.Cluster.Work++
	some, all := s.index.admits(q, t)
	if !some {
		return nil, nil
	}
	found, err := p.Try(ctx, q, t, nil)
	if found != nil || err != nil {
		return found, err
	}
	// The refusal holds for the pod's class unless rules between pods had a part in it: these differ
	// within a class, and may allow the target later.
	if all {
		s.refused.Add(t.position)
	}
	if all && len(p.Cluster.classes) <= p.Cluster.FewClasses {
		return nil, nil
	}
	// What the target has left now is the most that it will ever have, so it bounds pods of any class. Only
	// consolidation gives room back, and calls forget.
	room := p.roomOf(t, s.need)
	s.scan.Rooms.Set(t.position, room)
	if q.class.family.Classes == 1 || !room.Covers(s.need.amounts) {
		return nil, nil
	}
	// There is room for the amounts, so something else is in the way. If that also keeps off a pod that
	// asks only for what its family has in common, it keeps off the whole family.
	fits, err := p.familyFits(ctx, q.PendingPod, t)
	if err == nil && !fits {
		s.refusedFamily.Add(t.position)
	}
	return nil, err
}

// familyFits says whether a pod would fit on a target if it asked only for what its family has in common.
func (p *Planner) familyFits(ctx context.Context, pod *PendingPod, t *Target) (bool, error) {
	bare := PendingPod{PodInfo: new(*pod.PodInfo), class: pod.class}
	bare.Load = noderesources.Load{Requests: snapshot.ExtendedRequests(pod.PodInfo), Ports: pod.Load.Ports}
	if t.Node != nil {
		found, err := p.Try(ctx, &CurrentPod{PendingPod: &bare}, t, nil)
		return found != nil, err
	}
	found, err := p.tryOptions(ctx, &CurrentPod{PendingPod: &bare}, t, t.affordable(), nil)
	return found != nil, err
}

// NewNodeClaim returns a node claim that is not part of the plan yet.
func (p *Planner) NewNodeClaim(options []*newnodes.Option) *Target {
	for i := len(p.NodeClaims) + 1; ; i++ {
		if name := fmt.Sprintf("new-%d", i); p.byName[name] == nil && !p.Cluster.takenNames[name] {
			return &Target{Index: len(p.byName), Name: name, Options: options, budget: newnodes.UnknownPrice}
		}
	}
}
