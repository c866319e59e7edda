package cheapest

import (
	"cmp"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// tolerance is the relative error of sums of amounts.
const tolerance = 1e-9

// deficitOf is what must be freed of a resource before an amount more can be assigned. It is a little low, so
// that rounding never demands a victim.
func (s *nodeSearch) deficitOf(resource int32, amount float64) Deficit {
	return Deficit{amount - s.left[resource] - tolerance*amount, s.Node.Allocations(resource)}
}

// scratch is memory for working out bounds. Between calls, all by pod is zero.
type scratch struct {
	// forced are the pods that are taken to be gone, gives is what each gives back of one deficit, and
	// serves how many assignments it may make room for.
	forced []bool
	gives  []float64
	serves []int
	// pool has the pods of all covers of one estimate.
	pool     []int32
	deficits []Deficit
	covers   []offerCover
	values   []float64
}

func newScratch(pods int) scratch {
	return scratch{forced: make([]bool, pods), gives: make([]float64, pods), serves: make([]int, pods)}
}

// pending is how many more pods must end for an allocation to come back, -1 if it cannot.
func (s *nodeSearch) pending(h *ledger.Allocation) (pods int) {
	for _, pod := range h.Pods {
		switch {
		case s.states[pod] == spared:
			return -1
		case s.states[pod] == candidate && !s.forced[pod]:
			pods++
		}
	}
	// A new share of the device keeps its counters taken, whoever ends.
	if h.Device != ledger.NoDevice && slices.ContainsFunc(s.assignments, func(p assignment) bool { return p.joins && p.device == h.Device }) {
		return -1
	}
	return pods
}

// outstanding is how much of a deficit is still to be freed.
func (s *nodeSearch) outstanding(deficit Deficit) float64 {
	amount, _ := s.measure(deficit)
	return amount
}

// measure returns how much of a deficit is still to be freed, and how much can yet come back.
func (s *nodeSearch) measure(deficit Deficit) (amount, available float64) {
	s.work.Spend(1 + len(deficit.Allocations)/8)
	amount = deficit.Amount * (1 - tolerance)
	for i := range deficit.Allocations {
		if pods := s.pending(&deficit.Allocations[i]); pods == 0 {
			amount -= deficit.Allocations[i].Amount
		} else if pods > 0 {
			available += deficit.Allocations[i].Amount
		}
	}
	return amount, available
}

// cover is what it takes at least to make up some deficits: all of the forced pods, and more of the others.
type cover struct {
	forced, others []int32
	more           int
}

// coverOf returns false if the deficits cannot be made up. Forced pods are needed whatever else goes. Of
// the others, one pod may serve several deficits, so only the deficit that needs the most counts.
func (s *nodeSearch) coverOf(deficits ...Deficit) (c cover, possible bool) {
	first := len(s.pool)
	possible = !slices.ContainsFunc(deficits, func(deficit Deficit) bool { return !s.force(deficit) })
	c.forced = s.pool[first:len(s.pool):len(s.pool)]
	for i := 0; i < len(deficits) && possible; i++ {
		if others, more := s.spread(deficits[i]); more > c.more || more == c.more && len(others) < len(c.others) {
			c.others, c.more = others, more
		}
	}
	for _, pod := range c.forced {
		s.forced[pod] = false
	}
	return c, possible && s.allowed(c.forced, c.others) >= len(c.forced)+c.more && s.allowed(c.forced, nil) == len(c.forced)
}

// force marks the pods of each allocation without which all the others are too little, and says whether
// the deficit can be made up.
func (s *nodeSearch) force(deficit Deficit) bool {
	amount, available := s.measure(deficit)
	if amount <= 0 || available < amount {
		return amount <= 0
	}
	for i := range deficit.Allocations {
		h := &deficit.Allocations[i]
		if available-h.Amount >= amount || s.pending(h) <= 0 {
			continue
		}
		for _, pod := range h.Pods {
			if s.states[pod] == candidate && !s.forced[pod] {
				s.forced[pod], s.pool = true, append(s.pool, pod)
			}
		}
	}
	return true
}

// spread returns the pods that can help to make up a deficit, those that give most first, and how many it
// takes at least. The pods of one allocation count as giving equal parts of it. In truth they give nothing
// until all have ended, so this never asks for too many.
func (s *nodeSearch) spread(deficit Deficit) (pods []int32, more int) {
	amount := s.outstanding(deficit)
	if amount <= 0 {
		return nil, 0
	}
	first := len(s.pool)
	for i := range deficit.Allocations {
		h := &deficit.Allocations[i]
		parts := s.pending(h)
		for _, pod := range h.Pods {
			if parts <= 0 || s.states[pod] != candidate || s.forced[pod] {
				continue
			}
			if s.gives[pod] == 0 {
				s.pool = append(s.pool, pod)
			}
			s.gives[pod] += h.Amount / float64(parts)
		}
	}
	pods = s.pool[first:len(s.pool):len(s.pool)]
	s.work.Spend(len(pods) / 2)
	slices.SortFunc(pods, func(a, b int32) int { return cmp.Or(cmp.Compare(s.gives[b], s.gives[a]), cmp.Compare(a, b)) })
	for _, pod := range pods {
		if amount > 0 {
			amount, more = amount-s.gives[pod], more+1
		}
		s.gives[pod] = 0
	}
	return pods, more
}

// allowed is how many of some pods their budgets allow to end.
func (s *nodeSearch) allowed(some, others []int32) (n int) {
	if len(s.budgets) == 0 {
		return len(some) + len(others)
	}
	left := append(make([]int, 0, 8), s.budgets...)
	for _, pods := range [][]int32{some, others} {
		for _, pod := range pods {
			if budget := s.budgetOf[pod]; budget != NoBudget {
				if left[budget]--; left[budget] < 0 {
					continue
				}
			}
			n++
		}
	}
	return n
}
