package solver

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// candidate is a device that an alternative may take, or at which it fails.
type candidate struct {
	ref     ref
	number  int32 // of the device
	outcome outcome
	verdict *fit.Verdict
}

// prospect is what is known of an alternative before the search.
type prospect struct {
	// candidates are in publishing order; for a request for all devices they are all
	// that it wants. Devices that the alternative can never take, whatever else is
	// taken, are left out.
	candidates []candidate
	// fails says that the alternative fails at one of them, and mayFail that it may end
	// in an error.
	fails, mayFail bool
	// hopeless says that a request for all devices cannot get them even on its own.
	hopeless bool
}

// plan is what is worked out before a search that may have to backtrack.
type plan struct {
	prospects []prospect // by number of the alternative
	// nextError is, for each position, the first request from there on with an alternative that
	// may end in an error, or the number of requests if there is none. The search must not prune
	// anything that may lead there.
	nextError []int
	// limited says that some choice of alternatives exceeds what a claim can hold.
	limited bool
	// exact says that both an error and an exceeded limit are possible, or that lists are compared.
	// Then nothing is pruned.
	exact bool
	// pinned are the devices of requests for all devices that may end in an error. The error
	// depends on the order of these devices, so no two of them count as alike.
	pinned map[int32]bool
	// last are the positions of the last requests that each constraint applies to.
	last []int

	finished bool
	symmetry symmetry
	bounds   bounds
	failures memory
}

// prepare works out the plan, before the search has taken anything. It is false if some
// request finds too few devices even by itself, so that the search would fail in any case;
// the plan is then left unfinished.
func (s *search) prepare() bool {
	p := &s.plan
	*p = plan{bounds: p.bounds}
	for i := range s.pools {
		s.load(int32(i))
	}
	p.last = make([]int, len(s.claims.constraints))
	for a := range s.claims.alternatives() {
		p.prospects = append(p.prospects, s.prospect(a))
		for _, c := range a.constraints {
			p.last[c] = a.position
		}
	}
	s.findErrors()
	s.findLimit()
	p.exact = p.limited && p.hasErrors() || s.comparesLists()
	for _, r := range s.claims.requests[:p.nextError[0]] {
		if !slices.ContainsFunc(r.alternatives, s.enough) {
			return false
		}
	}
	s.finishPlan()
	return true
}

// enough says that an alternative finds the devices it needs if the others need none.
func (s *search) enough(a *alternative) bool {
	if a.all {
		return !s.plan.prospects[a.number].hopeless && s.count(a) > 0
	}
	return len(s.plan.prospects[a.number].candidates) >= a.count
}

func (s *search) finishPlan() {
	s.plan.finished = true
	s.findSymmetry()
	s.prepareBounds()
}

// prospect finds the candidates of an alternative. A device that cannot be taken now never
// can be, since the search only takes more.
func (s *search) prospect(a *alternative) prospect {
	if a.all {
		return prospect{candidates: s.wanted[a.number]}
	}
	result := prospect{}
	for i, pool := range s.pools {
		m := s.match(pool, a.filter)
		for _, d := range m.exact {
			c := s.candidate(m, ref{int32(i), d})
			fails := c.outcome.fails() && s.free(a, c.number)
			result.fails = result.fails || fails
			if fails || s.available(a, &c, a) {
				result.candidates = append(result.candidates, c)
			}
		}
	}
	return result
}

func (s *state) candidate(m *matches, r ref) candidate {
	return candidate{ref: r, number: s.number(r), outcome: m.outcomes[r.device], verdict: m.verdicts[r.device]}
}

// findErrors finds the alternatives that may end in an error, and the devices that therefore
// must not be treated as alike.
func (s *search) findErrors() {
	p := &s.plan
	requests := s.claims.requests
	p.nextError = make([]int, len(requests)+1)
	p.nextError[len(requests)] = len(requests)
	for position := len(requests) - 1; position >= 0; position-- {
		p.nextError[position] = p.nextError[position+1]
		for _, a := range requests[position].alternatives {
			of, looked := &p.prospects[a.number], 0
			if a.all {
				of.hopeless, looked = s.tryWanted(a)
			}
			if !of.fails && (!a.all || s.neverConstrained(a, looked)) {
				continue
			}
			of.mayFail = true
			p.nextError[position] = position
			if a.all {
				s.pin(of.candidates)
			}
		}
	}
}

func (p *plan) hasErrors() bool { return p.nextError[0] < len(p.nextError)-1 }

func (s *search) pin(wanted []candidate) {
	if s.plan.pinned == nil {
		s.plan.pinned = make(map[int32]bool)
	}
	for i := range wanted {
		s.plan.pinned[wanted[i].number] = true
	}
}

// tryWanted finds out whether a request for all devices is hopeless: it does not get them even
// if nothing else is taken and no constraint stops it. looked is how many of the devices, from
// the first on, the search gets to check constraints for.
func (s *search) tryWanted(a *alternative) (hopeless bool, looked int) {
	wanted := s.wanted[a.number]
	taken, refused := 0, accepted
	for taken < len(wanted) {
		if refused = s.refuses(a, &wanted[taken], nil); refused != accepted {
			break
		}
		s.hold(a, &wanted[taken])
		taken++
	}
	for range taken {
		s.giveBack()
	}
	if refused == usedUp {
		return true, taken + 1 // Capacities are looked at after constraints.
	}
	return refused != accepted, taken
}

// neverConstrained says that no constraint can ever deny a request for all devices one of the
// devices it looks at.
func (s *search) neverConstrained(a *alternative, looked int) bool {
	return looked == 0 || !slices.ContainsFunc(a.constraints, func(constraint int) bool {
		return !s.neverViolated(a, constraint, s.wanted[a.number][:looked])
	})
}

// neverViolated says that a constraint allows all wanted devices, whatever the other requests
// choose: for matchAttribute if there is only one value, for distinctAttribute if their values
// differ and the constraint applies to no other request.
func (s *search) neverViolated(a *alternative, index int, wanted []candidate) bool {
	constraint := &s.claims.constraints[index]
	seen := make(map[int32]bool, len(wanted))
	for i := range wanted {
		v := s.valueOf(wanted[i].ref, constraint.attribute)
		if v == noValue || v == unknownValue || s.lists[v] != nil || constraint.distinct && (v < noValue || seen[v]) {
			return false
		}
		seen[v] = true
	}
	for other := range s.claims.alternatives() {
		if other.request == a.request || !slices.Contains(other.constraints, index) {
			continue
		}
		if constraint.distinct {
			return false
		}
		for _, c := range s.plan.prospects[other.number].candidates {
			seen[s.valueOf(c.ref, constraint.attribute)] = true
		}
	}
	return constraint.distinct || len(seen) == 1
}

// findLimit finds out whether a claim can come to hold too many devices.
func (s *search) findLimit() {
	sum := 0
	for _, r := range s.claims.requests {
		if r.first {
			sum = 0
		}
		most := 0
		for _, a := range r.alternatives {
			most = max(most, min(s.count(a), maxResults+1))
		}
		sum += most
		s.plan.limited = s.plan.limited || sum > maxResults
	}
}
