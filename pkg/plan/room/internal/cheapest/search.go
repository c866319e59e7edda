package cheapest

import (
	"fmt"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// fate is what has been decided about a pod.
type fate uint8

const (
	kept fate = iota
	open
	gone
)

// search is the search on one node.
type search struct {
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
	// needs are the problem's, of which there are given, and then those that were learned.
	needs    []Need
	given    int
	outcomes map[string]Outcome

	// packs says that mayPack has been true.
	packs bool

	goal  goal
	found *Solution

	// The rest is the present branch. trail has what undoes each of its decisions.
	trail    []func()
	fates    []fate
	budgetOf []int
	budgets  []int
	ending   []int32
	cost     Cost
	picking
	scratch
}

// goal is what one run looks for: the cheapest solution below a ceiling, or the first.
type goal struct {
	ceiling        Cost
	orEqual, first bool
}

func newSearch(p *Problem, position int, order Order, work *Work) *search {
	n := len(p.Node.Pods)
	s := &search{
		Problem: p, position: position, order: order, work: work, pods: p.Node.Pods, floor: math.MinInt64, cost: nothing,
		needs: slices.Clip(p.Needs), given: len(p.Needs), fates: make([]fate, n), budgetOf: make([]int, n), budgets: slices.Clone(p.Budgets),
		scratch: newScratch(n),
	}
	s.left = p.Node.Left
	for _, c := range p.Candidates {
		s.fates[c.Pod], s.budgetOf[c.Pod] = open, c.Budget
	}
	s.want(pendingPod, p.Requests)
	s.trail = nil
	return s
}

// run searches without the pods that are ruled out, which may be nil.
func (s *search) run(g goal, ruledOut func(*ledger.Pod) bool) *Solution {
	defer s.undo(len(s.trail))
	s.goal, s.found = g, nil
	if ruledOut != nil {
		s.keepIf(ruledOut)
	}
	s.branch()
	return s.found
}

// branch searches all that follows from the decisions so far. Each turn of its loop searches one side
// of a decision, and goes on with the other.
func (s *search) branch() {
	defer s.undo(len(s.trail))
	for !s.work.Over() && (s.found == nil || !s.goal.first) {
		e := s.estimate()
		if e.impossible || !s.affordable(e.cost) {
			return
		}
		if s.keepCostly(e.cost) {
			continue
		}
		if w := s.undecided(); w != nil {
			s.eachAlternative(w, s.branch)
			return
		}
		if e.forPicks >= 0 {
			s.branchOnPod(e.forPicks)
		} else if w, offer := s.nextPick(e); w != nil {
			s.branchOnOffer(w, offer)
		} else if e.forNeeds >= 0 {
			s.branchOnPod(e.forNeeds)
		} else if !s.judge() {
			return
		}
	}
}

// affordable says whether a cost is within the goal.
func (s *search) affordable(c Cost) bool {
	order := s.order.rank(c, s.goal.ceiling)
	if order < 0 || order == 0 && s.goal.orEqual {
		return true
	}
	s.cut = min(s.cut, c.Pods)
	return false
}

// keepCostly keeps the pods with which no solution is within the goal, and says whether there were any.
func (s *search) keepCostly(least Cost) bool {
	more := least.Pods - s.cost.Pods
	if more == 0 {
		return false
	}
	others, _ := s.lightest(more - 1)
	return s.keepIf(func(pod *ledger.Pod) bool {
		return !s.affordable(Cost{Pods: least.Pods, Top: max(least.Top, int64(pod.Priority)), Sum: max(least.Sum, s.cost.Sum+others+weight(pod))})
	})
}

func (s *search) branchOnPod(pod int32) {
	before := len(s.trail)
	if s.end(pod) {
		s.branch()
	}
	s.undo(before)
	s.keep(pod)
	// A solution with a pod that this one can stand in for has been seen, with this one in its place.
	for _, c := range s.Candidates {
		if s.fates[c.Pod] == open && s.standsIn(pod, c.Pod) {
			s.keep(c.Pod)
		}
	}
}

func (s *search) branchOnOffer(w *want, offer int) {
	before := len(s.trail)
	s.pick(w, offer)
	s.branch()
	s.undo(before)
	s.forbid(w, offer)
}

// standsIn says whether a pod can go in place of another in any solution, at no higher rank.
func (s *search) standsIn(pod, other int32) bool {
	s.work.Spend(1)
	a, b := &s.pods[pod], &s.pods[other]
	if a.Priority > b.Priority || s.budgetOf[pod] != NoBudget && s.budgetOf[pod] != s.budgetOf[other] || !a.Covers(b) {
		return false
	}
	for _, need := range s.needs[:s.given] {
		if need.of(pod) < need.of(other) {
			return false
		}
	}
	return s.Judge.Alike(pod, other)
}

// of is what a pod gives back by itself.
func (n Need) of(pod int32) float64 {
	i, found := slices.BinarySearchFunc(n.Holds, pod, func(h ledger.Hold, pod int32) int { return int(h.Pods[0] - pod) })
	if !found {
		return 0
	}
	return n.Holds[i].Amount
}

// judge asks about a set that suffices in the ledger, and says whether the branch goes on.
func (s *search) judge() bool {
	set := slices.Sorted(slices.Values(s.ending))
	key := fmt.Sprint(set)
	outcome, known := s.outcomes[key]
	if !known {
		outcome = s.Judge.Try(set)
		if s.outcomes == nil {
			s.outcomes = map[string]Outcome{}
		}
		if outcome == Works || !s.work.Over() {
			s.outcomes[key] = outcome
		}
	}
	switch next := slices.Index(s.fates, open); {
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

// learn adds the need that a set has shown: it grows the set for as long as the pending pod does not
// fit, and at least one of the other pods must go.
func (s *search) learn(set []int32) {
	var others []int32
	for _, c := range s.Candidates {
		if s.fates[c.Pod] != gone {
			others = append(others, c.Pod)
		}
	}
	need := Need{Amount: 1}
	var grow func(part []int32)
	grow = func(part []int32) {
		if larger := slices.Concat(set, part); !s.work.Over() && !s.Judge.Fits(larger) {
			set = larger
		} else if len(part) > 1 {
			grow(part[:len(part)/2])
			grow(part[len(part)/2:])
		} else {
			need.Holds = append(need.Holds, ledger.Hold{Amount: 1, Pods: part, Device: ledger.NoDevice})
		}
	}
	if len(others) > 0 {
		grow(others)
	}
	s.needs = append(s.needs, need)
}

// end decides that a pod goes, and says whether it can.
func (s *search) end(pod int32) bool {
	budget, cost := s.budgetOf[pod], s.cost
	if budget != NoBudget {
		if s.budgets[budget] == 0 {
			return false
		}
		s.budgets[budget]--
	}
	s.fates[pod], s.ending, s.cost = gone, append(s.ending, pod), cost.with(&s.pods[pod])
	s.trail = append(s.trail, func() {
		s.fates[pod], s.ending, s.cost = open, s.ending[:len(s.ending)-1], cost
		if budget != NoBudget {
			s.budgets[budget]++
		}
	})
	requests, possible := s.Judge.Returning(s.ending)
	s.want(pod, requests)
	return possible
}

func (s *search) keep(pod int32) {
	s.fates[pod] = kept
	s.trail = append(s.trail, func() { s.fates[pod] = open })
}

// keepIf keeps some of the open pods, and says whether there were any.
func (s *search) keepIf(test func(*ledger.Pod) bool) (some bool) {
	for _, c := range s.Candidates {
		if s.fates[c.Pod] == open && test(&s.pods[c.Pod]) {
			s.keep(c.Pod)
			some = true
		}
	}
	return some
}

// undo takes back the decisions after the first few.
func (s *search) undo(decisions int) {
	for len(s.trail) > decisions {
		last := s.trail[len(s.trail)-1]
		s.trail = s.trail[:len(s.trail)-1]
		last()
	}
}
