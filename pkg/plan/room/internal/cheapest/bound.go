package cheapest

import (
	"cmp"
	"math"
	"slices"
)

// estimate is what is known of a branch.
type estimate struct {
	impossible bool
	// cost is a lower bound on that of its solutions.
	cost Cost
	// forAssignments and forDeficits are the pods that give most to what assignments overdraw and to a deficit; -1 if
	// nothing is open.
	forAssignments, forDeficits int32
	// openRequest has too few free devices, and offer is its cheapest other one. It is nil if there is none.
	openRequest *openRequest
	offer       int
}

// bound is a lower bound on the number and the weight of further victims. A pod that may make room for n
// assignments counts as 1/n for each, so that the sum over the assignments never counts it more than once.
type bound struct{ pods, weight float64 }

func (l bound) plus(other bound) bound { return bound{l.pods + other.pods, l.weight + other.weight} }

func (l bound) atLeast(other bound) bound {
	return bound{max(l.pods, other.pods), max(l.weight, other.weight)}
}

// tally joins the bounds of several demands. The largest always holds. Those whose pods are disjoint also
// add up, as no victim can serve two of them.
type tally struct {
	largest, sum bound
	counted      []int32
}

func (t *tally) add(l bound, pods []int32) {
	t.largest = t.largest.atLeast(l)
	if l.pods > 0 && !slices.ContainsFunc(pods, func(pod int32) bool { return slices.Contains(t.counted, pod) }) {
		t.sum, t.counted = t.sum.plus(l), append(t.counted, pods...)
	}
}

// estimate ends the pods that must end, and bounds the rest.
func (s *nodeSearch) estimate() estimate {
	e := estimate{forAssignments: -1, forDeficits: -1}
	s.work.Spend(4 + len(s.pods)/8)
	if e.impossible = !s.propagate(); e.impossible {
		return e
	}
	var t tally
	for _, resource := range s.overdrawn {
		s.addDeficit(&t, s.deficitOf(resource, 0), &e.forAssignments)
	}
	most := 0.0
	for _, w := range s.open {
		l, pods, offer, possible := s.boundOf(w)
		if e.impossible = !possible; e.impossible {
			return e
		}
		if t.add(l, pods); l.pods > most {
			most, e.openRequest, e.offer = l.pods, w, offer
		}
	}
	for _, deficit := range s.required {
		s.addDeficit(&t, deficit, &e.forDeficits)
	}
	e.cost, e.impossible = s.costWith(t.largest.atLeast(t.sum))
	return e
}

// propagate evicts the pods without which a deficit cannot be made up, until no more follow, and says
// whether all can be made up.
func (s *nodeSearch) propagate() bool {
	for before := -1; before < len(s.victims); {
		before, s.pool, s.deficits = len(s.victims), s.pool[:0], append(s.deficits[:0], s.required...)
		for _, resource := range s.overdrawn {
			s.deficits = append(s.deficits, s.deficitOf(resource, 0))
		}
		c, possible := s.coverOf(s.deficits...)
		if !possible || slices.ContainsFunc(c.forced, func(pod int32) bool { return !s.evict(pod) }) {
			return false
		}
	}
	return true
}

// addDeficit counts a deficit that forces no pod. It sets next to the pod that gives most, unless next is set.
func (s *nodeSearch) addDeficit(t *tally, deficit Deficit, next *int32) {
	others, more := s.spread(deficit)
	if more == 0 {
		return
	}
	if *next < 0 {
		*next = others[0]
	}
	t.add(s.boundOfCover(cover{others: others, more: more}, 1), others)
}

// boundOfCover is what one assignment costs at least: all pods that it forces, and the cheapest of the
// others. Each pod is split among the assignments that it can serve, of which there are at most some.
func (s *nodeSearch) boundOfCover(c cover, assignments int) (l bound) {
	part := func(pod int32) float64 { return 1 / float64(max(1, min(assignments, s.serves[pod]))) }
	for _, pod := range c.forced {
		l = l.plus(bound{part(pod), part(pod) * float64(weight(&s.pods[pod]))})
	}
	if c.more > 0 {
		l.pods += s.lowest(c.others, c.more, part)
		l.weight += s.lowest(c.others, c.more, func(pod int32) float64 { return part(pod) * float64(weight(&s.pods[pod])) })
	}
	return l
}

// lowest is the sum of the lowest values of some pods.
func (s *nodeSearch) lowest(pods []int32, n int, value func(int32) float64) (sum float64) {
	s.values = s.values[:0]
	for _, pod := range pods {
		s.values = append(s.values, value(pod))
	}
	slices.Sort(s.values)
	for _, v := range s.values[:n] {
		sum += v
	}
	return sum
}

// offerCover is an offer that is not free, with what it takes to pick it.
type offerCover struct {
	cover
	bound
	offer, uses int
}

// boundOf returns what the assignments that remain for a request take at least, the pods that can give to them, and
// the cheapest offer that is not free.
func (s *nodeSearch) boundOf(w *openRequest) (l bound, pods []int32, offer int, possible bool) {
	if w.alternative == nil {
		// Any alternative may be chosen, so only the lowest of their bounds holds.
		l = bound{math.Inf(1), math.Inf(1)}
		s.eachAlternative(w, func() {
			if own, some, _, can := s.boundOf(w); can {
				l, pods, possible = bound{min(l.pods, own.pods), min(l.weight, own.weight)}, append(pods, some...), true
			}
		})
		return l, pods, 0, possible
	}
	// Free offers cost nothing. They may compete for the same counters, but to ignore that only lowers the
	// bound.
	assignments := w.remaining()
	s.covers = s.covers[:0]
	for i := 0; i < len(w.alternative.Offers) && assignments > 0; i++ {
		if uses := s.uses(w, i); uses > 0 && s.free(&w.alternative.Offers[i]) {
			assignments -= uses
		} else if uses > 0 {
			s.covers = append(s.covers, offerCover{offer: i, uses: uses})
		}
	}
	if assignments <= 0 {
		return bound{}, nil, 0, true
	}
	pods = s.coverOffers(w, assignments)
	// The rest must come from offers that are not free, at best from the cheapest. Number and weight are
	// bounded separately, as the fewest pods need not be the lightest.
	if l.pods, possible = s.cheapest(assignments, func(c *offerCover) float64 { return c.bound.pods }); !possible {
		return bound{}, nil, 0, false
	}
	l.weight, _ = s.cheapest(assignments, func(c *offerCover) float64 { return c.weight })
	return l, pods, s.covers[0].offer, true
}

// coverOffers works out the covers, drops those that are impossible, and returns the pods of the others.
func (s *nodeSearch) coverOffers(w *openRequest, assignments int) (pods []int32) {
	possible := s.covers[:0]
	for _, c := range s.covers {
		s.deficits = s.deficits[:0]
		s.eachUsage(&w.alternative.Offers[c.offer], func(resource int32, amount float64) bool {
			if amount > s.left[resource] {
				s.deficits = append(s.deficits, s.deficitOf(resource, amount))
			}
			return true
		})
		var can bool
		if c.cover, can = s.coverOf(s.deficits...); !can {
			continue
		}
		possible = append(possible, c)
		for _, some := range [][]int32{c.forced, c.others} {
			for _, pod := range some {
				if s.serves[pod] == 0 {
					pods = append(pods, pod)
				}
				s.serves[pod] += c.uses
			}
		}
	}
	s.covers = possible
	for i := range s.covers {
		s.covers[i].bound = s.boundOfCover(s.covers[i].cover, assignments)
	}
	for _, pod := range pods {
		s.serves[pod] = 0
	}
	return pods
}

// cheapest sorts the covers by a value, and sums it up for some assignments. It says whether there are so many.
func (s *nodeSearch) cheapest(assignments int, value func(*offerCover) float64) (sum float64, enough bool) {
	slices.SortStableFunc(s.covers, func(a, b offerCover) int { return cmp.Compare(value(&a), value(&b)) })
	for i := 0; i < len(s.covers) && assignments > 0; i++ {
		n := min(assignments, s.covers[i].uses)
		sum, assignments = sum+float64(n)*value(&s.covers[i]), assignments-n
	}
	return sum, assignments == 0
}

// costWith is the least that the pods that end can cost with a bound of further ones.
func (s *nodeSearch) costWith(l bound) (c Cost, impossible bool) {
	const rounding = 0.01
	// Victims are whole pods. The margin keeps an error in the sum of fractions from adding one.
	more := int(math.Ceil(l.pods - rounding))
	if l.pods > 0 {
		more = max(1, more)
	}
	sum, top := s.lightest(more)
	var all []int32
	for _, c := range s.Candidates {
		if s.states[c.Pod] == candidate {
			all = append(all, c.Pod)
		}
	}
	if s.allowed(all, nil) < more {
		return Cost{}, true
	}
	c = Cost{Pods: s.cost.Pods + more, Top: max(s.cost.Top, top, s.floor), Sum: s.cost.Sum + max(sum, int64(math.Ceil(l.weight-rounding))), Start: s.cost.Start}
	// Candidates of one priority are ordered by their start, the latest first, which is the best that a
	// solution can have.
	if c.Top > s.cost.Top {
		c.Start = math.MaxInt64
		if i := slices.IndexFunc(all, func(pod int32) bool { return int64(s.pods[pod].Priority) == c.Top }); i >= 0 {
			c.Start = s.pods[all[i]].Start
		}
	}
	return c, false
}

// lightest returns the sum of the weights and the highest priority of the first n undecided pods.
// Candidates are in ascending order of priority, so no n of them have less.
func (s *nodeSearch) lightest(n int) (sum, top int64) {
	top = math.MinInt64
	for _, c := range s.Candidates {
		if n > 0 && s.states[c.Pod] == candidate {
			sum, top, n = sum+weight(&s.pods[c.Pod]), int64(s.pods[c.Pod].Priority), n-1
		}
	}
	return sum, top
}
