// Package cheapest finds the cheapest set of one node's pods whose end makes room, among many nodes.
//
// It searches on ledgers by branch and bound, and asks a [Judge] only about sets that suffice in the
// ledger. It knows nothing else of Kubernetes. Package room describes the algorithm.
//
// A branch has two kinds of decisions (search.go): whether a candidate pod is a victim or is spared,
// and which device is assigned to a request (assignments.go). An assignment may overdraw a resource.
// What is overdrawn is a deficit, which victims must give back (deficits.go). From the deficits follows
// a lower bound on the cost of the branch (bound.go), and a branch whose bound is no better than the
// best solution is left. bound_test.go checks each bound against brute force.
package cheapest

import (
	"cmp"
	"math"
	"slices"
	"sort"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// Problem is the question on one node. Pods are the numbers of those in the ledger.
type Problem struct {
	Node *ledger.Node
	// Candidates are the pods that may end, in ascending order.
	Candidates []Candidate
	// Budgets say how many more pods each allows to end.
	Budgets []int
	// Requests are those of the pending pod, and Deficits is what else it lacks.
	Requests []*ledger.Request
	Deficits []Deficit
	Judge    Judge
	// Refine, unless nil, is called before the node is searched. It returns deficits that are harder to
	// meet, and were too costly to work out for every node.
	Refine func() []Deficit
}

// Candidate is a pod that may end.
type Candidate struct {
	Pod int32
	// Budget is the position of the one that it counts against, or [NoBudget].
	Budget int
}

// NoBudget is the position of no budget.
const NoBudget = -1

// Deficit is an amount that must come back from some allocations. In a [Problem], each allocation is that of one pod,
// and they are in ascending order.
type Deficit struct {
	Amount      float64
	Allocations []ledger.Allocation
}

// Judge knows what a ledger does not.
type Judge interface {
	// Try says what happens if some pods end.
	Try(victims []int32) Outcome
	// Fits says whether Try would give anything but Lacking. If it does, it does for any more pods too.
	Fits(victims []int32) bool
	// Returning returns the requests with which the last of some pods must come back to the node. It
	// returns false if that pod cannot go.
	Returning(victims []int32) (requests []*ledger.Request, possible bool)
	// Regains says whether a pod that came back to the node could have the devices that it has now.
	Regains(pod int32) bool
	// Alike says whether a pod may go in place of another, if it frees as much in the ledger.
	Alike(pod, other int32) bool
}

// Outcome is what happens if some pods end.
type Outcome int

const (
	// Lacking is for a pending pod that does not fit.
	Lacking Outcome = iota
	// Hopeless is for a set that does not work, and would not with more pods.
	Hopeless
	// Stuck is for a set that lets the pending pod fit, but does not work without more pods.
	Stuck
	// Works is for a solution.
	Works
)

// Solution is a set of pods that works.
type Solution struct {
	// Problem is the position of the problem. Pods are in ascending order.
	Problem int
	Pods    []int32
	Cost    Cost
}

// Best returns the cheapest solution, and of equal ones that of the first problem; nil if there is none.
// If the work is limited there may be a cheaper one, but no pod of the solution is needless.
func Best(order Order, problems []*Problem, work *Work) *Solution {
	var all []*nodeSearch
	for i, p := range problems {
		s := newNodeSearch(p, i, order, work)
		possible := false
		if work.extra(func() { possible = s.start() }); possible {
			all = append(all, s)
		}
	}
	var best *Solution
	var unfinished []*nodeSearch
	for len(all) > 0 && best == nil && !work.Over() {
		// A stage is one value of the part of the cost that counts first. Any solution of a stage beats all
		// of later ones, so only the nodes whose bounds are in the lowest stage are searched. A node without
		// a solution there gets a higher bound, and comes back.
		slices.SortFunc(all, func(a, b *nodeSearch) int { return cmp.Or(order.compare(a.least, b.least), a.position-b.position) })
		stage := order.stage(all[0].least)
		all = slices.DeleteFunc(all, func(s *nodeSearch) (finished bool) {
			// A node whose bound is worse than the best solution cannot beat it. Ties go to the first
			// problem.
			if order.stage(s.least) > stage || best != nil && cmp.Or(order.compare(s.least, best.Cost), s.position-best.Problem) > 0 || work.Over() {
				return false
			}
			work.turn(func() {
				best = s.improve(best)
				if finished = work.Over(); finished {
					unfinished = append(unfinished, s)
				} else if best == nil {
					finished = !s.advance()
				}
			})
			return finished
		})
	}
	if !work.Limited() || work.Err() != nil {
		return best
	}
	return settle(best, append(unfinished, all...), problems, order, work)
}

// fallbacks is on how many nodes [settle] tries to end all pods.
const fallbacks = 8

// settle makes the most of a search that reached its limit.
func settle(best *Solution, unfinished []*nodeSearch, problems []*Problem, order Order, work *Work) *Solution {
	if best != nil {
		work.extra(func() { best = newNodeSearch(problems[best.Problem], best.Problem, order, work).trim(best.Pods) })
	}
	for _, s := range unfinished[:min(len(unfinished), fallbacks)] {
		if best != nil && order.compare(s.least, best.Cost) >= 0 {
			continue
		}
		work.extra(func() {
			if found := s.reprieve(); found != nil && (best == nil || order.compare(found.Cost, best.Cost) < 0) {
				best = found
			}
		})
	}
	return best
}

// Any returns a solution without a needless pod, whatever it costs; nil if there is none.
func Any(p *Problem, work *Work) (found *Solution) {
	s := newNodeSearch(p, 0, ByPriority, work)
	possible := false
	if work.extra(func() { _, possible = s.boundUpTo(math.MaxInt64) }); !possible {
		return nil
	}
	work.turn(func() {
		if found = s.run(goal{ceiling: Cost{Top: math.MaxInt64}, first: true}, nil); found != nil {
			found = s.trim(found.Pods)
		}
	})
	return found
}

// start finds the least that a solution can cost, and says whether there may be one.
func (s *nodeSearch) start() (possible bool) {
	if s.least, possible = s.boundUpTo(math.MaxInt64); !possible || s.order == ByNumber {
		return possible
	}
	return s.raise(s.least.Top)
}

// raise finds the lowest priority from a floor on whose pods, with those of lower priority, may suffice.
func (s *nodeSearch) raise(floor int64) bool {
	var levels []int64
	for _, c := range s.Candidates {
		if priority := int64(s.pods[c.Pod].Priority); priority >= floor {
			levels = append(levels, priority)
		}
	}
	levels = slices.Compact(levels)
	found := false
	// More candidates never make a node impossible, so the levels can be bisected. Each level that is tried
	// is taken as the floor: a solution without a pod of that level would have been found at a lower one.
	sort.Search(len(levels), func(i int) bool {
		s.floor = levels[i]
		least, possible := s.boundUpTo(levels[i])
		if possible {
			s.least, found = least, true
		}
		return possible
	})
	s.floor = s.least.Top
	return found
}

// advance goes on to the next stage, after this one had no solution.
func (s *nodeSearch) advance() bool {
	if s.order == ByPriority {
		return s.raise(s.least.Top + 1)
	}
	// Every branch that was left needed at least s.cut pods. If none was left for its cost, there is no
	// solution.
	s.least = Cost{Pods: s.cut, Top: math.MinInt64, Start: math.MaxInt64}
	return s.cut < math.MaxInt && s.mayPack()
}

// boundUpTo is the least that a solution without a pod above a priority can cost.
func (s *nodeSearch) boundUpTo(top int64) (Cost, bool) {
	defer s.undo(len(s.trail))
	s.spareIf(func(pod *ledger.Pod) bool { return int64(pod.Priority) > top })
	e := s.estimate()
	return e.cost, !e.impossible
}

// improve returns the node's best solution in its present stage, or the rival unless that is worse.
func (s *nodeSearch) improve(rival *Solution) *Solution {
	if s.Refine != nil {
		s.required, s.Refine = s.Refine(), nil
		s.given = len(s.required)
	}
	best, ceiling := rival, Cost{Top: s.least.Top + 1}
	if s.order == ByNumber {
		ceiling = Cost{Pods: s.least.Pods + 1, Top: math.MinInt64}
	}
	if rival != nil {
		ceiling = rival.Cost
	}
	s.cut = math.MaxInt
	tooHigh := func(pod *ledger.Pod) bool { return s.order == ByPriority && int64(pod.Priority) > s.least.Top }
	if s.order.rank(s.least, ceiling) < 0 {
		best = cmp.Or(s.run(goal{ceiling: ceiling}, tooHigh), best)
	}
	// Among solutions of equal rank, the latest start is that of the pods which remain when those that
	// started earlier are ruled out.
	for best != nil {
		top, start, winsTie := best.Cost.Top, best.Cost.Start, s.position < best.Problem
		later := s.run(goal{ceiling: best.Cost, orEqual: true, first: true}, func(pod *ledger.Pod) bool {
			return int64(pod.Priority) > top || int64(pod.Priority) == top && (pod.Start < start || pod.Start == start && !winsTie)
		})
		if later == nil || cmp.Or(s.order.compare(later.Cost, best.Cost), s.position-best.Problem) >= 0 {
			break
		}
		best = later
	}
	return best
}

// reprieve does as kube-scheduler: it ends all pods that it may, and then spares as many as it can.
func (s *nodeSearch) reprieve() *Solution {
	var all []int32
	left := slices.Clone(s.Budgets)
	for _, c := range s.Candidates {
		if c.Budget != NoBudget {
			if left[c.Budget]--; left[c.Budget] < 0 {
				continue
			}
		}
		all = append(all, c.Pod)
	}
	if s.Judge.Try(all) != Works {
		return nil
	}
	return s.trim(all)
}

// trim takes the needless pods out of a set that works, the most important first.
func (s *nodeSearch) trim(pods []int32) *Solution {
	for before := math.MaxInt; len(pods) < before; {
		before = len(pods)
		for i := range slices.Backward(pods) {
			if fewer := slices.Concat(pods[:i], pods[i+1:]); s.Judge.Try(fewer) == Works {
				pods = fewer
			}
		}
	}
	return s.solution(pods)
}

func (s *nodeSearch) solution(pods []int32) *Solution {
	found := &Solution{Problem: s.position, Pods: slices.Sorted(slices.Values(pods)), Cost: nothing}
	for _, pod := range pods {
		found.Cost = found.Cost.with(&s.pods[pod])
	}
	return found
}
