package room

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/room/internal/cheapest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// standing is whether a pod may go.
type standing struct {
	// stays is the last of [hurdles] that applies; empty if the pod may go.
	stays    ReasonKind
	obstacle simulate.Obstacle
	// budget is the one that its eviction counts against, nil if none.
	budget *policyv1.PodDisruptionBudget
}

func (s standing) free() bool { return s.stays == "" }

// hurdles are the reasons for which a pod stays, by the way to make room. The one that is the easiest to
// do something about comes first.
var hurdles = map[way][]ReasonKind{
	evicting: {Budget, Kept, Priority, Unmovable, Promised},
	moving:   {Budget, Kept, Unmovable, Promised},
}

func (a *attempt) standingsOn(node *corev1.Node) []standing {
	if known, is := a.standings[node.Name]; is {
		return known
	}
	pods := a.ledgerOf(node).Pods
	all := make([]standing, len(pods))
	for i := range pods {
		all[i] = a.standingOf(pods[i].Pod, node)
	}
	a.standings[node.Name] = all
	return all
}

func (a *attempt) standingOf(pod *corev1.Pod, node *corev1.Node) standing {
	switch lasting := simulate.EvictionObstacle(pod); {
	case pod.Spec.NodeName == "":
		return standing{stays: Promised}
	case lasting.Kind != "":
		return standing{stays: Unmovable, obstacle: lasting}
	case a.way == evicting && corehelpers.PodPriority(pod) >= corehelpers.PodPriority(a.pod):
		return standing{stays: Priority}
	case a.way == moving:
		if obstacle := (simulate.MoveRules{Jobs: a.options.Jobs}).Obstacle(pod, node); obstacle.Kind != "" {
			return standing{stays: Unmovable, obstacle: obstacle}
		}
	}
	if a.options.Keep != nil && a.options.Keep(pod) {
		return standing{stays: Kept}
	}
	budget, obstacle := a.budgets.Of(pod)
	if obstacle.Kind != "" {
		return standing{stays: Budget, obstacle: obstacle}
	}
	return standing{budget: budget}
}

// whyNot says why there is no room. It lets ever more pods go, until the pending pod fits on some node,
// and names one that it then could not do without.
func (a *attempt) whyNot() *Reason {
	ladder := hurdles[a.way]
	if a.way == moving {
		ladder = slices.Concat([]ReasonKind{NoPlace}, ladder)
	}
	for i, kind := range ladder {
		may := func(s standing) bool { return s.free() || slices.Contains(ladder[:i+1], s.stays) }
		for _, node := range a.admitting {
			if a.work.Over() {
				return &Reason{Kind: LimitReached}
			}
			if !a.allows(node) || !a.matters(kind, node) {
				continue
			}
			j := a.newJudge(node, may)
			if kind == NoPlace {
				j.countBudgets()
			}
			if found := cheapest.Any(j.problem, a.work); found != nil {
				return j.blame(kind, found.Pods)
			}
		}
		if a.work.Limited() {
			return &Reason{Kind: LimitReached}
		}
	}
	return &Reason{Kind: NoNode}
}

// matters says whether a kind of reason keeps any pod on a node.
func (a *attempt) matters(kind ReasonKind, node *corev1.Node) bool {
	if a.awaited[node.Name] {
		return kind == Promised
	}
	return slices.ContainsFunc(a.standingsOn(node), func(s standing) bool {
		return s.stays == kind || kind == NoPlace && s.free() || kind == Budget && s.budget != nil
	})
}

// blame names the pod of a set for which it is no solution.
func (j *judge) blame(kind ReasonKind, gone []int32) *Reason {
	reason := &Reason{Kind: kind, Node: j.node.Name}
	if kind == Promised {
		return reason
	}
	standings, budgets := j.standingsOn(j.node), j.budgets.Clone()
	for _, pod := range gone {
		obstacle, guilty := standings[pod].obstacle, standings[pod].stays == kind
		switch kind {
		case Budget:
			obstacle = budgets.Take(j.problem.Node.Pods[pod].Pod)
			guilty = obstacle.Kind != ""
		case NoPlace:
			guilty = pod == gone[len(gone)-1] || !j.replacement(pod).own.suffice(j.node.Name, 1)
		}
		if guilty {
			reason.Pod, reason.Obstacle = j.describe(pod), obstacle
			return reason
		}
	}
	return &Reason{Kind: LimitReached} // Only a planner that could not decide leads here.
}
