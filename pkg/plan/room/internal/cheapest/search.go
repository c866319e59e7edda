package cheapest

import (
	"fmt"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// podState is what has been decided about a pod. One that is no candidate is spared from the start.
type podState uint8

const (
	spared podState = iota
	candidate
	victim
)

// nodeSearch is the search on one node.
type nodeSearch struct {
	*Problem
	position int
	order    Order
	work     *Work
	pods     []ledger.Pod
	// least is what a solution costs at least. floor is a priority below which there is none, and cut is
	// the fewest pods of a branch that was too costly for this stage.
	least Cost
	floor int64
	cut   int
	// required are the problem's, of which there are given, and then those that were learned.
	required []Deficit
	given    int
	// outcomes are the judge's answers by set. They stay valid, as it undoes what it tries.
	outcomes map[string]Outcome

	// packs says that mayPack has been true.
	packs bool

	goal  goal
	found *Solution

	// The rest is the present branch. trail has what undoes each of its decisions.
	trail    []func()
	states   []podState
	budgetOf []int
	budgets  []int
	victims  []int32
	cost     Cost
	assigning
	scratch
}

// goal is what one run looks for: the cheapest solution below a ceiling, or the first.
type goal struct {
	ceiling        Cost
	orEqual, first bool
}

func newNodeSearch(p *Problem, position int, order Order, work *Work) *nodeSearch {
	n := len(p.Node.Pods)
	s := &nodeSearch{
		Problem: p, position: position, order: order, work: work, pods: p.Node.Pods, floor: math.MinInt64, cost: nothing,
		required: slices.Clip(p.Deficits), given: len(p.Deficits), states: make([]podState, n), budgetOf: make([]int, n), budgets: slices.Clone(p.Budgets),
		scratch: newScratch(n),
	}
	s.left = p.Node.Left
	for _, c := range p.Candidates {
		s.states[c.Pod], s.budgetOf[c.Pod] = candidate, c.Budget
	}
	s.addRequests(pendingPod, p.Requests)
	s.trail = nil
	return s
}

// run searches without the pods that are ruled out, which may be nil.
func (s *nodeSearch) run(g goal, ruledOut func(*ledger.Pod) bool) *Solution {
	defer s.undo(len(s.trail))
	s.goal, s.found = g, nil
	if ruledOut != nil {
		s.spareIf(ruledOut)
	}
	s.branch()
	return s.found
}

// branch searches all that follows from the decisions so far. Each turn of its loop searches one side
// of a decision, and goes on with the other.
func (s *nodeSearch) branch() {
	defer s.undo(len(s.trail))
	for !s.work.Over() && (s.found == nil || !s.goal.first) {
		e := s.estimate()
		if e.impossible || !s.affordable(e.cost) {
			return
		}
		if s.spareCostly(e.cost) {
			continue
		}
		// Decide what is most constrained first: alternatives, then victims for what is overdrawn, then
		// devices, then victims for CPU and the like. With nothing left to decide, the ledger is satisfied.
		if w := s.undecided(); w != nil {
			s.eachAlternative(w, s.branch)
			return
		}
		if e.forAssignments >= 0 {
			s.branchOnPod(e.forAssignments)
		} else if w, offer := s.nextAssignment(e); w != nil {
			s.branchOnOffer(w, offer)
		} else if e.forDeficits >= 0 {
			s.branchOnPod(e.forDeficits)
		} else if !s.judge() {
			return
		}
	}
}

// affordable says whether a cost is within the goal.
func (s *nodeSearch) affordable(c Cost) bool {
	order := s.order.rank(c, s.goal.ceiling)
	if order < 0 || order == 0 && s.goal.orEqual {
		return true
	}
	s.cut = min(s.cut, c.Pods)
	return false
}

// spareCostly spares the pods with which no solution is within the goal, and says whether there were any.
//
// A solution needs so many more victims. One that has a given pod costs at least that pod and the lightest
// of the others.
func (s *nodeSearch) spareCostly(least Cost) bool {
	more := least.Pods - s.cost.Pods
	if more == 0 {
		return false
	}
	others, _ := s.lightest(more - 1)
	return s.spareIf(func(pod *ledger.Pod) bool {
		return !s.affordable(Cost{Pods: least.Pods, Top: max(least.Top, int64(pod.Priority)), Sum: max(least.Sum, s.cost.Sum+others+weight(pod))})
	})
}

func (s *nodeSearch) branchOnPod(pod int32) {
	before := len(s.trail)
	if s.evict(pod) {
		s.branch()
	}
	s.undo(before)
	s.spare(pod)
	// A solution with a pod that this one can stand in for has been seen, with this one in its place.
	for _, c := range s.Candidates {
		if s.states[c.Pod] == candidate && s.dominates(pod, c.Pod) {
			s.spare(c.Pod)
		}
	}
}

func (s *nodeSearch) branchOnOffer(w *openRequest, offer int) {
	before := len(s.trail)
	s.assign(w, offer)
	s.branch()
	s.undo(before)
	s.forbid(w, offer)
}

// dominates says whether a pod can be the victim in place of another in any solution, at no higher rank: it
// has no higher priority, uses no other budget, and frees at least as much of everything.
func (s *nodeSearch) dominates(pod, other int32) bool {
	s.work.Spend(1)
	a, b := &s.pods[pod], &s.pods[other]
	if a.Priority > b.Priority || s.budgetOf[pod] != NoBudget && s.budgetOf[pod] != s.budgetOf[other] || !a.Covers(b) {
		return false
	}
	for _, deficit := range s.required[:s.given] {
		if deficit.of(pod) < deficit.of(other) {
			return false
		}
	}
	return s.Judge.Alike(pod, other)
}

// of is what a pod gives back by itself.
func (n Deficit) of(pod int32) float64 {
	i, found := slices.BinarySearchFunc(n.Allocations, pod, func(h ledger.Allocation, pod int32) int { return int(h.Pods[0] - pod) })
	if !found {
		return 0
	}
	return n.Allocations[i].Amount
}

// judge asks about a set that suffices in the ledger, and says whether the branch goes on.
func (s *nodeSearch) judge() bool {
	set := slices.Sorted(slices.Values(s.victims))
	key := fmt.Sprint(set)
	outcome, known := s.outcomes[key]
	if !known {
		outcome = s.Judge.Try(set)
		if s.outcomes == nil {
			s.outcomes = map[string]Outcome{}
		}
		// A refusal after the work has run out may be for that reason alone.
		if outcome == Works || !s.work.Over() {
			s.outcomes[key] = outcome
		}
	}
	switch next := slices.Index(s.states, candidate); {
	case outcome == Works:
		s.found = s.solution(set)
		s.goal.ceiling, s.goal.orEqual = s.found.Cost, false
	case outcome == Lacking:
		s.learn(set)
		return true
	case outcome == Stuck && next >= 0 && s.affordable(s.cost.with(&s.pods[next])):
		s.branchOnPod(int32(next))
		return true
	}
	return false
}

// learn adds the deficit that a refused set has shown. It grows the set for as long as the pending pod
// does not fit. Fewer victims never make more room, so no subset of that set works, and every solution has
// at least one of the other pods.
func (s *nodeSearch) learn(set []int32) {
	var others []int32
	for _, c := range s.Candidates {
		if s.states[c.Pod] != victim {
			others = append(others, c.Pod)
		}
	}
	deficit := Deficit{Amount: 1}
	var grow func(part []int32)
	grow = func(part []int32) {
		if larger := slices.Concat(set, part); !s.work.Over() && !s.Judge.Fits(larger) {
			set = larger
		} else if len(part) > 1 {
			grow(part[:len(part)/2])
			grow(part[len(part)/2:])
		} else {
			deficit.Allocations = append(deficit.Allocations, ledger.Allocation{Amount: 1, Pods: part, Device: ledger.NoDevice})
		}
	}
	if len(others) > 0 {
		grow(others)
	}
	s.required = append(s.required, deficit)
}

// evict decides that a pod is a victim, and says whether it can be.
func (s *nodeSearch) evict(pod int32) bool {
	budget, cost := s.budgetOf[pod], s.cost
	if budget != NoBudget {
		if s.budgets[budget] == 0 {
			return false
		}
		s.budgets[budget]--
	}
	s.states[pod], s.victims, s.cost = victim, append(s.victims, pod), cost.with(&s.pods[pod])
	s.trail = append(s.trail, func() {
		s.states[pod], s.victims, s.cost = candidate, s.victims[:len(s.victims)-1], cost
		if budget != NoBudget {
			s.budgets[budget]++
		}
	})
	requests, possible := s.Judge.Returning(s.victims)
	s.addRequests(pod, requests)
	return possible
}

func (s *nodeSearch) spare(pod int32) {
	s.states[pod] = spared
	s.trail = append(s.trail, func() { s.states[pod] = candidate })
}

// spareIf spares some of the undecided pods, and says whether there were any.
func (s *nodeSearch) spareIf(test func(*ledger.Pod) bool) (some bool) {
	for _, c := range s.Candidates {
		if s.states[c.Pod] == candidate && test(&s.pods[c.Pod]) {
			s.spare(c.Pod)
			some = true
		}
	}
	return some
}

// undo takes back the decisions after the first few.
func (s *nodeSearch) undo(decisions int) {
	for len(s.trail) > decisions {
		last := s.trail[len(s.trail)-1]
		s.trail = s.trail[:len(s.trail)-1]
		last()
	}
}
