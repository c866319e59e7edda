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
	// forPicks and forNeeds are the pods that give most to what picks overdraw and to a need; -1 if
	// nothing is open.
	forPicks, forNeeds int32
	// want has too few free devices, and offer is its cheapest other one. It is nil if there is none.
	want  *want
	offer int
}

// load is a lower bound on the number and the weight of the pods that must yet end. Pods count in part
// where they may make room for several picks.
type load struct{ pods, weight float64 }

func (l load) plus(other load) load { return load{l.pods + other.pods, l.weight + other.weight} }

func (l load) atLeast(other load) load {
	return load{max(l.pods, other.pods), max(l.weight, other.weight)}
}

// tally joins the loads of several demands. Those to which different pods can give add up.
type tally struct {
	largest, sum load
	counted      []int32
}

func (t *tally) add(l load, pods []int32) {
	t.largest = t.largest.atLeast(l)
	if l.pods > 0 && !slices.ContainsFunc(pods, func(pod int32) bool { return slices.Contains(t.counted, pod) }) {
		t.sum, t.counted = t.sum.plus(l), append(t.counted, pods...)
	}
}

// estimate ends the pods that must end, and bounds the rest.
func (s *search) estimate() estimate {
	e := estimate{forPicks: -1, forNeeds: -1}
	s.work.Spend(4 + len(s.pods)/8)
	if e.impossible = !s.propagate(); e.impossible {
		return e
	}
	var t tally
	for _, stock := range s.overdrawn {
		s.addGap(&t, s.gapOf(stock, 0), &e.forPicks)
	}
	most := 0.0
	for _, w := range s.wants {
		l, pods, offer, possible := s.loadOf(w)
		if e.impossible = !possible; e.impossible {
			return e
		}
		if t.add(l, pods); l.pods > most {
			most, e.want, e.offer = l.pods, w, offer
		}
	}
	for _, need := range s.needs {
		s.addGap(&t, need, &e.forNeeds)
	}
	e.cost, e.impossible = s.costWith(t.largest.atLeast(t.sum))
	return e
}

// propagate ends the pods without which a gap stays open, and says whether all can be closed.
func (s *search) propagate() bool {
	for before := -1; before < len(s.ending); {
		before, s.pool, s.gaps = len(s.ending), s.pool[:0], append(s.gaps[:0], s.needs...)
		for _, stock := range s.overdrawn {
			s.gaps = append(s.gaps, s.gapOf(stock, 0))
		}
		c, possible := s.coverOf(s.gaps...)
		if !possible || slices.ContainsFunc(c.forced, func(pod int32) bool { return !s.end(pod) }) {
			return false
		}
	}
	return true
}

// addGap counts a gap that forces no pod. It sets next to the pod that gives most, unless next is set.
func (s *search) addGap(t *tally, gap Need, next *int32) {
	others, more := s.spread(gap)
	if more == 0 {
		return
	}
	if *next < 0 {
		*next = others[0]
	}
	t.add(s.loadOfCover(cover{others: others, more: more}, 1), others)
}

// loadOfCover splits each pod among the picks that it serves, of which there are at most some.
func (s *search) loadOfCover(c cover, picks int) (l load) {
	part := func(pod int32) float64 { return 1 / float64(max(1, min(picks, s.serves[pod]))) }
	for _, pod := range c.forced {
		l = l.plus(load{part(pod), part(pod) * float64(weight(&s.pods[pod]))})
	}
	if c.more > 0 {
		l.pods += s.lowest(c.others, c.more, part)
		l.weight += s.lowest(c.others, c.more, func(pod int32) float64 { return part(pod) * float64(weight(&s.pods[pod])) })
	}
	return l
}

// lowest is the sum of the lowest values of some pods.
func (s *search) lowest(pods []int32, n int, value func(int32) float64) (sum float64) {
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
	load
	offer, uses int
}

// loadOf returns what the picks that remain for a want take at least, the pods that can give to them, and
// the cheapest offer that is not free.
func (s *search) loadOf(w *want) (l load, pods []int32, offer int, possible bool) {
	if w.alternative == nil {
		l = load{math.Inf(1), math.Inf(1)}
		s.eachAlternative(w, func() {
			if own, some, _, can := s.loadOf(w); can {
				l, pods, possible = load{min(l.pods, own.pods), min(l.weight, own.weight)}, append(pods, some...), true
			}
		})
		return l, pods, 0, possible
	}
	picks := w.remaining()
	s.covers = s.covers[:0]
	for i := 0; i < len(w.alternative.Offers) && picks > 0; i++ {
		if uses := s.uses(w, i); uses > 0 && s.free(&w.alternative.Offers[i]) {
			picks -= uses
		} else if uses > 0 {
			s.covers = append(s.covers, offerCover{offer: i, uses: uses})
		}
	}
	if picks <= 0 {
		return load{}, nil, 0, true
	}
	pods = s.coverOffers(w, picks)
	if l.pods, possible = s.cheapest(picks, func(c *offerCover) float64 { return c.load.pods }); !possible {
		return load{}, nil, 0, false
	}
	l.weight, _ = s.cheapest(picks, func(c *offerCover) float64 { return c.weight })
	return l, pods, s.covers[0].offer, true
}

// coverOffers works out the covers, drops those that are impossible, and returns the pods of the others.
func (s *search) coverOffers(w *want, picks int) (pods []int32) {
	possible := s.covers[:0]
	for _, c := range s.covers {
		s.gaps = s.gaps[:0]
		s.eachTake(&w.alternative.Offers[c.offer], func(stock int32, amount float64) bool {
			if amount > s.left[stock] {
				s.gaps = append(s.gaps, s.gapOf(stock, amount))
			}
			return true
		})
		var can bool
		if c.cover, can = s.coverOf(s.gaps...); !can {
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
		s.covers[i].load = s.loadOfCover(s.covers[i].cover, picks)
	}
	for _, pod := range pods {
		s.serves[pod] = 0
	}
	return pods
}

// cheapest sorts the covers by a value, and sums it up for some picks. It says whether there are so many.
func (s *search) cheapest(picks int, value func(*offerCover) float64) (sum float64, enough bool) {
	slices.SortStableFunc(s.covers, func(a, b offerCover) int { return cmp.Compare(value(&a), value(&b)) })
	for i := 0; i < len(s.covers) && picks > 0; i++ {
		n := min(picks, s.covers[i].uses)
		sum, picks = sum+float64(n)*value(&s.covers[i]), picks-n
	}
	return sum, picks == 0
}

// costWith is the least that the pods that end can cost with a load of further ones.
func (s *search) costWith(l load) (c Cost, impossible bool) {
	const rounding = 0.01
	more := int(math.Ceil(l.pods - rounding))
	if l.pods > 0 {
		more = max(1, more)
	}
	sum, top := s.lightest(more)
	var all []int32
	for _, candidate := range s.Candidates {
		if s.fates[candidate.Pod] == open {
			all = append(all, candidate.Pod)
		}
	}
	if s.allowed(all, nil) < more {
		return Cost{}, true
	}
	c = Cost{Pods: s.cost.Pods + more, Top: max(s.cost.Top, top, s.floor), Sum: s.cost.Sum + max(sum, int64(math.Ceil(l.weight-rounding))), Start: s.cost.Start}
	if c.Top > s.cost.Top {
		c.Start = math.MaxInt64
		if i := slices.IndexFunc(all, func(pod int32) bool { return int64(s.pods[pod].Priority) == c.Top }); i >= 0 {
			c.Start = s.pods[all[i]].Start
		}
	}
	return c, false
}

// lightest returns the sum of the weights and the highest priority of the first open pods.
func (s *search) lightest(n int) (sum, top int64) {
	top = math.MinInt64
	for _, c := range s.Candidates {
		if n > 0 && s.fates[c.Pod] == open {
			sum, top, n = sum+weight(&s.pods[c.Pod]), int64(s.pods[c.Pod].Priority), n-1
		}
	}
	return sum, top
}
