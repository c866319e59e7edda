package cheapest

import (
	"cmp"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// tolerance is the relative error of sums of amounts.
const tolerance = 1e-9

// gapOf is what must come back of a stock before an amount more can be taken.
func (s *search) gapOf(stock int32, amount float64) Need {
	return Need{amount - s.left[stock] - tolerance*amount, s.Node.Holds(stock)}
}

// scratch is memory for working out bounds. Between calls, all by pod is zero.
type scratch struct {
	// forced are the pods that are taken to be gone, gives is what each gives back of one gap, and
	// serves how many picks it may make room for.
	forced []bool
	gives  []float64
	serves []int
	// pool has the pods of all covers of one estimate.
	pool   []int32
	gaps   []Need
	covers []offerCover
	values []float64
}

func newScratch(pods int) scratch {
	return scratch{forced: make([]bool, pods), gives: make([]float64, pods), serves: make([]int, pods)}
}

// pending is how many more pods must end for a hold to come back, -1 if it cannot.
func (s *search) pending(h *ledger.Hold) (pods int) {
	for _, pod := range h.Pods {
		switch {
		case s.fates[pod] == kept:
			return -1
		case s.fates[pod] == open && !s.forced[pod]:
			pods++
		}
	}
	if h.Device != ledger.NoDevice && slices.ContainsFunc(s.picks, func(p pick) bool { return p.joins && p.device == h.Device }) {
		return -1
	}
	return pods
}

// open is how much of a gap is still open.
func (s *search) open(gap Need) float64 {
	amount, _ := s.measure(gap)
	return amount
}

// measure returns how much of a gap is still open, and how much can yet come back.
func (s *search) measure(gap Need) (amount, available float64) {
	s.work.Spend(1 + len(gap.Holds)/8)
	amount = gap.Amount * (1 - tolerance)
	for i := range gap.Holds {
		if pods := s.pending(&gap.Holds[i]); pods == 0 {
			amount -= gap.Holds[i].Amount
		} else if pods > 0 {
			available += gap.Holds[i].Amount
		}
	}
	return amount, available
}

// cover is what it takes at least to close some gaps: all of the forced pods, and more of the others.
type cover struct {
	forced, others []int32
	more           int
}

// coverOf returns false if the gaps cannot be closed.
func (s *search) coverOf(gaps ...Need) (c cover, possible bool) {
	first := len(s.pool)
	possible = !slices.ContainsFunc(gaps, func(gap Need) bool { return !s.force(gap) })
	c.forced = s.pool[first:len(s.pool):len(s.pool)]
	for i := 0; i < len(gaps) && possible; i++ {
		if others, more := s.spread(gaps[i]); more > c.more || more == c.more && len(others) < len(c.others) {
			c.others, c.more = others, more
		}
	}
	for _, pod := range c.forced {
		s.forced[pod] = false
	}
	return c, possible && s.allowed(c.forced, c.others) >= len(c.forced)+c.more && s.allowed(c.forced, nil) == len(c.forced)
}

// force marks the pods of the holds without which a gap stays open, and says whether it can be closed.
func (s *search) force(gap Need) bool {
	amount, available := s.measure(gap)
	if amount <= 0 || available < amount {
		return amount <= 0
	}
	for i := range gap.Holds {
		h := &gap.Holds[i]
		if available-h.Amount >= amount || s.pending(h) <= 0 {
			continue
		}
		for _, pod := range h.Pods {
			if s.fates[pod] == open && !s.forced[pod] {
				s.forced[pod], s.pool = true, append(s.pool, pod)
			}
		}
	}
	return true
}

// spread returns the pods that can help to close a gap, those that give most first, and how many it
// takes at least. The pods of one hold count as giving equal parts of it.
func (s *search) spread(gap Need) (pods []int32, more int) {
	amount := s.open(gap)
	if amount <= 0 {
		return nil, 0
	}
	first := len(s.pool)
	for i := range gap.Holds {
		h := &gap.Holds[i]
		parts := s.pending(h)
		for _, pod := range h.Pods {
			if parts <= 0 || s.fates[pod] != open || s.forced[pod] {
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
func (s *search) allowed(some, others []int32) (n int) {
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
