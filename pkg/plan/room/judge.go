package room

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"

	"apportion.dev/apportion/pkg/plan/room/internal/cheapest"
	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// What the planner's work counts against [Options.Limit], in steps of about a quarter of a microsecond.
const (
	stepsToRemove     = 20
	stepsToRefuse     = 20
	stepsToFit        = 80
	stepsToFitPerPod  = 8
	stepsToReadDevice = 80
	stepsToReadPod    = 120
	stepsToCountSlots = 8
)

// judge asks the planner about sets of one node's pods. It implements [cheapest.Judge].
type judge struct {
	*attempt
	node    *corev1.Node
	problem *cheapest.Problem
	// concerning caches [simulate.Trial.Concerns] for the question's base state, to which every try
	// returns.
	concerning map[int32]bool
	// moves are those of each set that works. It is nil unless replacements must fit.
	moves        map[string][]move
	replacements map[int32]*replacement
}

func setKey(pods []int32) string { return fmt.Sprint(pods) }

// newJudge states the problem on a node on which some pods may go; none for nil.
func (a *attempt) newJudge(node *corev1.Node, may func(eligibility) bool) *judge {
	j := &judge{attempt: a, node: node, problem: &cheapest.Problem{Node: a.ledgerOf(node)}}
	j.problem.Judge, j.problem.Requests = j, j.requests(a.family)
	for pod := range j.problem.Node.Pods {
		if may != nil && may(a.eligibilitiesOn(node)[pod]) {
			j.problem.Candidates = append(j.problem.Candidates, cheapest.Candidate{Pod: int32(pod), Budget: cheapest.NoBudget})
		}
	}
	j.problem.Deficits = j.resourceDeficits(func(int32) bool { return true })
	return j
}

// requests returns those of a family on the judge's node.
func (j *judge) requests(f *family) []*ledger.Request {
	podRequests, err := j.podRequestsOn(j.ctx, f, j.node)
	if j.work.Fail(err) {
		return nil
	}
	requests, err := j.problem.Node.Requests(j.ctx, podRequests)
	j.work.Fail(err)
	return requests
}

// resourceDeficits returns what the pending pod lacks of CPU, memory and the like, and what the candidates
// give back that leave the node for good.
func (j *judge) resourceDeficits(leaves func(pod int32) bool) (deficits []cheapest.Deficit) {
	lacking := j.trial.Lacks(j.pod, j.node)
	for _, name := range slices.Sorted(maps.Keys(lacking)) {
		deficits = append(deficits, j.deficit(new(lacking[name]).AsApproximateFloat64(), func(pod int32) float64 {
			if request := j.trial.Requests(j.problem.Node.Pods[pod].Pod)[name]; !request.IsZero() && leaves(pod) {
				return request.AsApproximateFloat64()
			}
			return 0
		}))
	}
	return deficits
}

func (j *judge) deficit(amount float64, gives func(pod int32) float64) cheapest.Deficit {
	deficit := cheapest.Deficit{Amount: amount}
	for _, c := range j.problem.Candidates {
		if given := gives(c.Pod); given > 0 {
			deficit.Allocations = append(deficit.Allocations, ledger.Allocation{Amount: given, Pods: []int32{c.Pod}, Device: ledger.NoDevice})
		}
	}
	return deficit
}

// countBudgets keeps solutions within the disruption budgets.
func (j *judge) countBudgets() {
	var budgets []*policyv1.PodDisruptionBudget
	eligibilities := j.eligibilitiesOn(j.node)
	for i, c := range j.problem.Candidates {
		budget := eligibilities[c.Pod].budget
		if budget == nil {
			continue
		}
		if !slices.Contains(budgets, budget) {
			budgets, j.problem.Budgets = append(budgets, budget), append(j.problem.Budgets, j.budgets.Left(budget))
		}
		j.problem.Candidates[i].Budget = slices.Index(budgets, budget)
	}
}

// try asks the planner about a pod on a node, as the trial is now. After an error the pod does not fit.
func (a *attempt) try(pod *corev1.Pod, node string) *simulate.Fit {
	fit, err := a.trial.Fit(a.ctx, pod, node)
	switch {
	case a.work.Fail(err):
		return &simulate.Fit{Verdict: simulate.Excluded}
	case fit.Verdict == simulate.Excluded || fit.Verdict == simulate.Crowded:
		a.work.Spend(stepsToRefuse)
		return fit
	case fit.Verdict == simulate.Undecided:
		a.work.Skip()
	}
	a.work.Spend(stepsToFit + stepsToFitPerPod*len(a.trial.Pods(node)))
	if !a.read[node] && (fit.Verdict != simulate.Fits || len(fit.Claims) > 0) {
		a.read[node] = true
		all, _ := a.trial.Slices(node)
		for _, slice := range all {
			a.work.Spend(stepsToReadDevice * len(slice.Spec.Devices))
		}
	}
	return fit
}

// remove takes pods off the node, and tries the pending pod there.
func (j *judge) remove(gone []int32) *simulate.Fit {
	for _, pod := range gone {
		j.work.Fail(j.trial.Remove(j.problem.Node.Pods[pod].Pod))
	}
	j.work.Spend(stepsToRemove * len(gone))
	return j.try(j.pod, j.node.Name)
}

// fit is remove, undone.
func (j *judge) fit(gone []int32) *simulate.Fit {
	defer j.trial.Undo(j.base)
	return j.remove(gone)
}

// Fits implements [cheapest.Judge].
func (j *judge) Fits(gone []int32) bool {
	verdict := j.fit(gone).Verdict
	return verdict == simulate.Fits || verdict == simulate.NoAffinity
}

// Try implements [cheapest.Judge].
func (j *judge) Try(gone []int32) cheapest.Outcome {
	var rest []*replacement
	if j.moves != nil {
		rest = j.prepare(gone)
	}
	defer j.trial.Undo(j.base)
	fit := j.remove(gone)
	switch {
	case fit.Verdict == simulate.NoAffinity:
		// No pod that the affinity selects is left on the node, so the end of others changes nothing.
		return cheapest.Hopeless
	case fit.Verdict != simulate.Fits || j.work.Fail(j.trial.Place(fit)):
		return cheapest.Lacking
	case j.moves == nil:
		return cheapest.Works
	}
	p := placing{judge: j, failed: map[string]bool{}}
	if !p.place(rest) {
		return cheapest.Stuck
	}
	j.moves[setKey(gone)] = p.made
	return cheapest.Works
}

// Alike implements [cheapest.Judge].
func (j *judge) Alike(pod, other int32) bool {
	// A pod that moves must find a place, so one that frees more is no substitute: the two must hold the
	// same, and have the same places to go.
	if pods := j.problem.Node.Pods; j.moves != nil {
		return pods[other].Covers(&pods[pod]) && j.replacement(pod).own == j.replacement(other).own
	}
	return !j.concerns(pod) && !j.concerns(other)
}

func (j *judge) concerns(pod int32) bool {
	concerns, known := j.concerning[pod]
	if !known {
		if concerns = j.trial.Concerns(j.problem.Node.Pods[pod].Pod, j.pod); j.concerning == nil {
			j.concerning = map[int32]bool{}
		}
		j.concerning[pod] = concerns
	}
	return concerns
}
