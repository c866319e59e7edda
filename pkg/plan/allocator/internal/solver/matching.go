package solver

import "slices"

// matching finds out whether scarce requests can all get their devices at once, with counters
// and capacities reduced to the most devices that each component can give. It is a flow from
// the requests through the components, each of which gives only a limited number of devices to
// each request and in total.
type matching struct {
	// entries are the candidates of the scarce demands by component, and order the
	// components that have any.
	entries [][]entry
	order   []int32
	edges   []edge
	bins    []bin
	// of are positions in edges, by demand.
	of    [][]int32
	takes minima
}

// entry is a candidate of a demand.
type entry struct {
	demand    int32
	candidate *candidate
}

// edge says how many devices of a component a demand can get, and gets.
type edge struct {
	demand, bin    int32
	capacity, flow int
}

// bin is a component.
type bin struct {
	capacity, flow int
	edges          []int32
	visited        int
}

// kept returns a slice of n elements that keeps the old elements, up to the old capacity, so
// that slices inside them can be reused.
func kept[T any](old []T, n int) []T { return slices.Grow(old[:0], n)[:n] }

// matchable is false if the scarce demands cannot be met together.
func (s *search) matchable(limit int) bool {
	b := &s.plan.bounds
	m := &b.matching
	s.sortEntries()
	m.edges, m.bins = m.edges[:0], m.bins[:0]
	m.of = kept(m.of, len(b.scarce))
	for i := range m.of {
		m.of[i] = m.of[i][:0]
	}
	for _, component := range m.order {
		s.addBin(m.entries[component], limit)
	}
	return m.flow(b.scarce)
}

// sortEntries gathers the candidates of the scarce demands by component.
func (s *search) sortEntries() {
	b := &s.plan.bounds
	m := &b.matching
	m.order = m.order[:0]
	m.entries = kept(m.entries, len(b.components))
	stamp := b.draw()
	for i := range b.scarce {
		for _, c := range b.scarce[i].open {
			component := s.plan.symmetry.component[c.number]
			if b.components[component] != stamp {
				b.components[component] = stamp
				m.order = append(m.order, component)
				m.entries[component] = m.entries[component][:0]
			}
			m.entries[component] = append(m.entries[component], entry{int32(i), c})
		}
	}
}

// addBin adds a component with what it can give to each demand.
func (s *search) addBin(entries []entry, limit int) {
	m := &s.plan.bounds.matching
	n := len(m.bins)
	m.bins = slices.Grow(m.bins, 1)[:n+1]
	m.bins[n] = bin{capacity: s.gives(entries, limit), edges: m.bins[n].edges[:0]}
	for start := 0; start < len(entries); {
		end := start
		for end < len(entries) && entries[end].demand == entries[start].demand {
			end++
		}
		e := edge{demand: entries[start].demand, bin: int32(n), capacity: s.gives(entries[start:end], end-start)}
		m.of[e.demand] = append(m.of[e.demand], int32(len(m.edges)))
		m.bins[n].edges = append(m.bins[n].edges, int32(len(m.edges)))
		m.edges = append(m.edges, e)
		start = end
	}
}

// gives is the most devices, or shares, that a component can give for some entries.
func (s *search) gives(entries []entry, limit int) int {
	b := &s.plan.bounds
	if len(entries) == 1 {
		return 1
	}
	stamp := b.draw()
	total, shared := 0, false
	for i := range entries {
		c := entries[i].candidate
		if b.devices[c.number] == stamp {
			continue
		}
		b.devices[c.number] = stamp
		if s.device(c.ref).shared {
			shared = true
			total += s.shareLimit(entries, c, limit)
		} else {
			total++
		}
	}
	if !shared {
		// Shares pay for counters only once, so counters do not bound their number.
		total = s.countersGive(entries, total)
	}
	return min(total, limit)
}

// shareLimit is how many of the smallest shares among the entries fit into a device.
func (s *search) shareLimit(entries []entry, of *candidate, limit int) int {
	m := &s.plan.bounds.matching.takes
	m.reset()
	n := 0
	for i := range entries {
		if c := entries[i].candidate; c.number == of.number {
			for k := range c.verdict.Consumed {
				m.note(n, int32(k), c.verdict.Consumed[k].Amount)
			}
			n++
		}
	}
	capacities := s.device(of.ref).capacities
	for k := range m.least {
		left := capacities[k].Value
		if sh := s.shareIn(of.number); sh != nil {
			left = left.Minus(sh.used[k])
		}
		limit = min(limit, left.Times(m.least[k], limit))
	}
	return limit
}

// countersGive is how many devices the counters of a component suffice for, if each device
// takes the smallest amount of each counter that any entry takes.
func (s *search) countersGive(entries []entry, limit int) int {
	m := &s.plan.bounds.matching.takes
	m.reset()
	for i := range entries {
		for _, charge := range s.device(entries[i].candidate.ref).charges {
			m.note(i, charge.counter, charge.amount)
		}
	}
	left := s.poolsOf[entries[0].candidate.ref.pool].left
	for counter, n := range m.seen {
		if n == len(entries) {
			limit = min(limit, left[counter].Times(m.least[counter], limit))
		}
	}
	return limit
}

// flow pushes one device after the other from each demand to a component that has one
// left, if need be by moving another demand to another component.
func (m *matching) flow(demands []demand) bool {
	round := 0
	for i := range demands {
		for range demands[i].need {
			round++
			if !m.push(int32(i), round) {
				return false
			}
		}
	}
	return true
}

func (m *matching) push(demand int32, round int) bool {
	for _, e := range m.of[demand] {
		edge := &m.edges[e]
		bin := &m.bins[edge.bin]
		if edge.flow == edge.capacity || bin.visited == round {
			continue
		}
		bin.visited = round
		if bin.flow < bin.capacity {
			bin.flow++
			edge.flow++
			return true
		}
		for _, other := range bin.edges {
			if m.edges[other].flow > 0 && other != e && m.push(m.edges[other].demand, round) {
				m.edges[other].flow--
				edge.flow++
				return true
			}
		}
	}
	return false
}
