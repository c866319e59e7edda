package solver

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// bounds detects early that a state has no solution. Each check ignores some of the rules that
// a solution must obey, so all it can prove is that there is none.
//
// A request is open if it still needs devices. One that can choose among at least as
// many untied components as all open requests need devices always finds some, whatever
// the others take: it is left out. The others are scarce:
//
//   - each must have enough devices left by itself,
//   - together they must find enough (see matching.go): without that, 16 requests of 15
//     devices with different selectors visit 359,688 search nodes instead of 16,
//   - together they must leave enough of each counter and capacity (see volume.go):
//     without that, partitions of three sizes that need 57 of 56 units visit 3,836
//     instead of 28.
//
// Devices whose values of an attribute must agree or differ are not counted: without
// that check no input that must stay fast visits many more search nodes.
type bounds struct {
	scarce []demand
	// marks, indexed by component, device and counter number: a mark equals the stamp if the item
	// was seen since the stamp was drawn.
	components, devices, counters []int32
	stamp                         int32
	// firstCounter are numbers of the pools' first counters.
	firstCounter []int32
	// work is how many candidates the checks have looked at.
	work int

	matching matching
	volume   volume
}

// The checks make each search node many times as costly, so their work is limited: to workPerNode
// candidates for each search node of the budget, but to no fewer than leastWork. Stopping them cannot make
// an answer wrong, because they only prune states without a solution, but it can leave a search undecided.
// A limit of 4 million is too low to place 12 small and 13 large partitions on eight H100s.
const leastWork, workPerNode = 6_000_000, 30

// demand is an open request that is scarce.
type demand struct {
	alternative *alternative
	need        int
	// open are the candidates that could be taken now.
	open []*candidate
}

func (s *search) prepareBounds() {
	b := &s.plan.bounds
	b.stamp = 0
	b.components = cleared(b.components, len(s.plan.symmetry.sizes))
	b.devices = cleared(b.devices, int(s.offsets[len(s.pools)]))
	b.firstCounter = b.firstCounter[:0]
	total := 0
	for _, p := range s.pools {
		b.firstCounter = append(b.firstCounter, int32(total))
		total += len(p.counters)
	}
	b.counters = cleared(b.counters, total)
	s.prepareVolume()
}

func (b *bounds) draw() int32 {
	b.stamp++
	return b.stamp
}

// possible is false if an alternative that already has some devices, and can take more from
// candidates[from:], cannot lead to a solution. It only looks at the requests before the next
// one that may end in an error.
func (s *search) possible(a *alternative, candidates []candidate, has, from int) bool {
	b := &s.plan.bounds
	usedUp := s.budget > 0 && b.work > leastWork && b.work/workPerNode > s.budget
	if usedUp || s.plan.prospects[a.number].mayFail {
		return true
	}
	b.scarce = b.scarce[:0]
	need := s.count(a) - has
	open := s.claims.requests[a.position+1 : s.plan.nextError[a.position+1]]
	total := need
	for _, r := range open {
		most := 0
		for _, other := range r.alternatives {
			most = max(most, s.count(other))
		}
		total += most
	}
	if s.examine(a, candidates[from:], need, total, a) == impossible {
		return false
	}
	for _, r := range open {
		if s.examineRequest(r, total, a) == impossible {
			return false
		}
	}
	return len(b.scarce) == 0 || s.matchable(total) && s.voluminous()
}

// supply is how many devices there are for a demand.
type supply uint8

const (
	plentiful supply = iota
	scarce
	impossible
)

// examineRequest notes the demand of a request if it is scarce. A request with several
// alternatives counts as a demand only if just one of them is possible.
func (s *search) examineRequest(r *request, total int, now *alternative) supply {
	b := &s.plan.bounds
	before := len(b.scarce)
	best, possibilities := impossible, 0
	for _, a := range r.alternatives {
		got := s.examine(a, s.plan.prospects[a.number].candidates, s.count(a), total, now)
		if got == impossible || a.all && s.count(a) == 0 {
			continue
		}
		best = min(best, got)
		possibilities++
	}
	if possibilities > 1 || best == plentiful {
		b.scarce = b.scarce[:before]
	}
	return best
}

// examine counts the devices that could be taken for an alternative, and notes it as scarce if
// there are few. It reuses the memory of earlier demands.
func (s *search) examine(a *alternative, candidates []candidate, need, total int, now *alternative) supply {
	b := &s.plan.bounds
	n := len(b.scarce)
	b.scarce = slices.Grow(b.scarce, 1)[:n+1]
	d := &b.scarce[n]
	d.alternative, d.need, d.open = a, need, d.open[:0]
	got := s.supplyOf(d, candidates, total, now)
	if got != scarce {
		b.scarce = b.scarce[:n]
	}
	return got
}

// supplyOf counts the devices for a demand.
func (s *search) supplyOf(d *demand, candidates []candidate, total int, now *alternative) supply {
	a, b := d.alternative, &s.plan.bounds
	switch {
	case s.plan.prospects[a.number].hopeless:
		return impossible
	case d.need <= 0:
		return plentiful
	}
	stamp := b.draw()
	untied := 0
	for i := range candidates {
		b.work++
		c := &candidates[i]
		if !s.available(a, c, now) {
			if a.all {
				return impossible
			}
			continue
		}
		d.open = append(d.open, c)
		if at := &b.components[s.plan.symmetry.component[c.number]]; *at != stamp {
			*at = stamp
			untied++
		}
		if untied >= total && !a.all {
			return plentiful
		}
	}
	switch {
	case len(d.open) < d.need:
		return impossible
	case a.admin:
		// It can watch devices that other claims take.
		return plentiful
	}
	return scarce
}

// available says whether a candidate could be taken now. Constraints are checked only for the
// claim that the search is at.
func (s *search) available(a *alternative, c *candidate, now *alternative) bool {
	var constraints []int
	if a.request.claim == now.request.claim {
		constraints = a.constraints
	}
	return c.outcome == accepted && s.refuses(a, c, constraints) == accepted
}

// minima finds, for each resource that all of several devices take, the least that any takes.
type minima struct {
	least []fit.Amount
	seen  []int // in how many devices
}

func (m *minima) reset() { m.least, m.seen = m.least[:0], m.seen[:0] }

// note records how much of a resource the i-th device takes.
func (m *minima) note(i int, what int32, takes fit.Amount) {
	for int(what) >= len(m.seen) {
		m.least, m.seen = append(m.least, fit.Amount{}), append(m.seen, 0)
	}
	if m.seen[what] != i {
		return
	}
	m.seen[what]++
	if i == 0 || takes.Less(m.least[what]) {
		m.least[what] = takes
	}
}
