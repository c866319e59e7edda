package diagnose

import (
	"cmp"
	"context"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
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

// NotPlaced explains the pods that are left, once for all of a class that the same rules apply to.
func NotPlaced(ctx context.Context, plan *pack.Planner) ([]model.NotPlaced, error) {
	p := &explainer{Planner: plan}
	type question struct {
		class   *snapshot.Class
		follows bool
		rules   string
	}
	all, answered, examined := make([]model.NotPlaced, 0, len(p.NotPlaced)), map[question]int{}, 0
	for i, pod := range snapshot.Sorted(p.NotPlaced, func(a, b *pack.PendingPod) int { return snapshot.ComparePods(a.Pod, b.Pod) }) {
		p.Cluster.Report(model.StageExplaining, i, len(p.NotPlaced))
		n := model.NotPlaced{Namespace: pod.Name.Namespace, Name: pod.Name.Name, Priority: corehelpers.PodPriority(pod.Pod)}
		explain := func(ctx context.Context) error {
			q := p.Current(pod)
			key := question{pod.Class, p.Cluster.MustFollow(pod), q.Filter.Key()}
			if like, known := answered[key]; known {
				n.Like, n.Reason = all[like].Name, all[like].Reason
				return nil
			}
			answered[key] = i
			if len(answered) <= Diagnoses && (len(answered)-1)*len(p.Nodes) < nodesOfDiagnoses {
				var err error
				if n.Diagnosis, err = p.diagnose(ctx, q); err != nil {
					return err
				}
			}
			return p.listCandidates(ctx, q, &n, &examined)
		}
		if p.Problem(pod.PodInfo) == "" {
			if err := p.Cluster.Limited(ctx, pod.PodInfo, explain); err != nil {
				return nil, err
			}
		}
		if problem := p.Problem(pod.PodInfo); problem != "" {
			n.Reason, n.TimedOut = snapshot.Brief(problem), problem == pod.Class.TimedOut
		}
		all = append(all, n)
	}
	return all, nil
}

// listCandidates says why a pod does not fit on each candidate. examined counts those of the plan.
func (p *explainer) listCandidates(ctx context.Context, q *pack.CurrentPod, n *model.NotPlaced, examined *int) error {
	most := p.Cluster.Settings.MaxCandidates
	if *examined >= CandidatesOfPlan {
		most = min(cmp.Or(most, fewCandidates), fewCandidates)
	}
	var all []model.Candidate
	omitted := 0
	for _, targets := range [][]*pack.Target{p.Nodes, p.NodeClaims, {p.NewNodeClaim(p.Cluster.Options)}} {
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
func mostTelling(all []model.Candidate, most int) []model.Candidate {
	if most <= 0 || len(all) <= most {
		return all
	}
	type reason struct {
		kind model.CandidateKind
		text string
	}
	type round struct {
		kind   model.CandidateKind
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
	kept := make([]model.Candidate, 0, most)
	for _, r := range snapshot.Sorted(ranks[:most], func(a, b ranked) int { return cmp.Compare(a.position, b.position) }) {
		kept = append(kept, all[r.position])
	}
	return kept
}
