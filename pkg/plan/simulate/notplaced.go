package simulate

import (
	"cmp"
	"context"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"
)

// CandidatesOfPlan is how many candidates a plan examines for its pods without a place before it
// becomes brief. All of them, for many pods in a large cluster, would be millions.
const CandidatesOfPlan = 20_000

// Diagnoses is how many pods of a plan get a diagnosis; fewer if that would examine more than
// nodesOfDiagnoses nodes.
const Diagnoses = 50

const nodesOfDiagnoses = 10_000

// A brief plan examines fewTargets nodes and as many node claims for a pod, and keeps fewCandidates.
const fewTargets, fewCandidates = 2, 8

// whyNotPlaced explains the pods that are left, once for all of a class that the same rules apply to.
func (p *planner) whyNotPlaced(ctx context.Context) ([]NotPlaced, error) {
	type question struct {
		class classKey
		rules string
	}
	all, answered, examined := make([]NotPlaced, 0, len(p.notPlaced)), map[question]int{}, 0
	for i, pod := range sorted(p.notPlaced, func(a, b *podState) int { return comparePods(a.pod, b.pod) }) {
		p.cluster.report(StageExplaining, i, len(p.notPlaced))
		n := NotPlaced{Namespace: pod.name.Namespace, Name: pod.name.Name, Priority: corehelpers.PodPriority(pod.pod)}
		explain := func(ctx context.Context) error {
			q := p.current(pod)
			key := question{classKey{pod.class, p.cluster.mustFollow(pod)}, q.filter.Key()}
			if like, known := answered[key]; known {
				n.Like, n.Reason = all[like].Name, all[like].Reason
				return nil
			}
			answered[key] = i
			if len(answered) <= Diagnoses && (len(answered)-1)*len(p.nodes) < nodesOfDiagnoses {
				var err error
				if n.Diagnosis, err = p.diagnose(ctx, q); err != nil {
					return err
				}
			}
			return p.listCandidates(ctx, q, &n, &examined)
		}
		if p.problem(pod) == "" {
			if err := p.cluster.limited(ctx, pod, explain); err != nil {
				return nil, err
			}
		}
		if problem := p.problem(pod); problem != "" {
			n.Reason, n.TimedOut = brief(problem), problem == pod.class.timedOut
		}
		all = append(all, n)
	}
	return all, nil
}

// listCandidates says why a pod does not fit on each candidate. examined counts those of the plan.
func (p *planner) listCandidates(ctx context.Context, q *currentPod, n *NotPlaced, examined *int) error {
	most := p.cluster.settings.MaxCandidates
	if *examined >= CandidatesOfPlan {
		most = min(cmp.Or(most, fewCandidates), fewCandidates)
	}
	var all []Candidate
	omitted := 0
	for _, targets := range [][]*target{p.nodes, p.nodeClaims, {p.newNodeClaim(p.cluster.options)}} {
		for i, t := range targets {
			if i >= fewTargets && *examined >= CandidatesOfPlan {
				omitted += len(targets) - i
				break
			}
			some, err := p.candidates(ctx, q, t)
			if err != nil {
				return err
			}
			all, *examined = append(all, some...), *examined+len(some)
		}
	}
	n.Reason, n.Candidates = nowhere(all), mostTelling(all, most)
	n.Omitted = omitted + len(all) - len(n.Candidates)
	return nil
}

// mostTelling keeps some candidates, in their order; all for 0. It takes each kind of candidate in turn,
// and all different reasons before it takes one a second time.
func mostTelling(all []Candidate, most int) []Candidate {
	if most <= 0 || len(all) <= most {
		return all
	}
	type reason struct {
		kind CandidateKind
		text string
	}
	type round struct {
		kind   CandidateKind
		repeat int
	}
	type ranked struct{ position, repeat, turn int }
	ranks, repeats, turns := make([]ranked, len(all)), map[reason]int{}, map[round]int{}
	for i, c := range all {
		repeat := repeats[reason{c.Kind, c.Reason}]
		ranks[i] = ranked{i, repeat, turns[round{c.Kind, repeat}]}
		repeats[reason{c.Kind, c.Reason}]++
		turns[round{c.Kind, repeat}]++
	}
	slices.SortStableFunc(ranks, func(a, b ranked) int { return cmp.Or(cmp.Compare(a.repeat, b.repeat), cmp.Compare(a.turn, b.turn)) })
	kept := make([]Candidate, 0, most)
	for _, r := range sorted(ranks[:most], func(a, b ranked) int { return cmp.Compare(a.position, b.position) }) {
		kept = append(kept, all[r.position])
	}
	return kept
}
