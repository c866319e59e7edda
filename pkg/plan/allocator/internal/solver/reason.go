package solver

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// reason describes the first thing that the pools cannot give. If each request can be met on
// its own, it names the request at which the search got stuck.
func (s *search) reason() string {
	s.restart()
	for i := range s.pools {
		s.load(int32(i))
	}
	for _, r := range s.claims.requests {
		if reason := s.unmet(r); reason != "" {
			return reason
		}
	}
	r := s.claims.requests[s.deepest]
	a := r.alternatives[len(r.alternatives)-1]
	what := fmt.Sprintf("request %s of claim %s", r.name, s.claims.claims[r.claim].short)
	if !r.prioritized {
		what = s.claims.describe(a)
	}
	together := "each request can be met by itself, but not all together"
	if len(s.claims.requests) == 1 {
		together = "there are enough, but not together"
	}
	if constraints := s.constraintNames(r); constraints != "" {
		together += " (" + constraints + ")"
	}
	if r.prioritized {
		return fmt.Sprintf("%s: no alternative fits; %s", what, together)
	}
	return fmt.Sprintf("%s: %d of %d devices; %s", what, s.deepestHas, s.count(a), together)
}

// constraintNames names the constraints that apply to a request.
func (s *search) constraintNames(r *request) string {
	var names []string
	for _, a := range r.alternatives {
		for _, c := range a.constraints {
			if name := s.claims.constraints[c].String(); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return strings.Join(names, ", ")
}

func (c constraint) String() string {
	if c.distinct {
		return "distinctAttribute " + string(c.name)
	}
	return "matchAttribute " + string(c.name)
}

// unmet says why a request cannot be met even if it is the only one, empty if it can.
func (s *search) unmet(r *request) string {
	reasons := make([]string, 0, len(r.alternatives))
	for _, a := range r.alternatives {
		reason := s.unmetAlternative(a)
		if reason == "" {
			return ""
		}
		reasons = append(reasons, reason)
	}
	if !r.prioritized {
		return reasons[0]
	}
	return fmt.Sprintf("request %s of claim %s: no alternative fits: %s",
		r.name, s.claims.claims[r.claim].short, strings.Join(reasons, " | "))
}

// rejection is a number of devices that an alternative cannot have, and why. at is the
// selector or the constraint that rejects them, text a name that goes with the reason.
type rejection struct {
	because outcome
	at      int
	text    string
	devices int
}

// rejections are in the order in which they came up.
type rejections []rejection

func (r *rejections) add(why rejection) {
	for i := range *r {
		known := &(*r)[i]
		if known.because == why.because && known.at == why.at && known.text == why.text {
			known.devices++
			return
		}
	}
	why.devices = 1
	*r = append(*r, why)
}

// unmetAlternative says why an alternative cannot be met even by itself.
func (s *search) unmetAlternative(a *alternative) string {
	var rejected rejections
	var open []*candidate
	for i, p := range s.pools {
		m := s.match(p, a.filter)
		for d := range p.devices {
			c := s.candidate(m, ref{int32(i), int32(d)})
			if why, ok := s.reject(a, &c); ok {
				open = append(open, new(c))
			} else {
				rejected.add(why)
			}
		}
	}
	wanted := s.count(a)
	possible, limit := len(open), ""
	if possible >= wanted {
		possible, limit = s.atMost(a, open)
	}
	if len(open) == 0 && len(rejected) == 1 && rejected[0].because == unselected && rejected[0].at < a.filter.OfClass {
		limit = s.maybeWithdrawn()
	}
	switch {
	case a.all && wanted == 0:
		return s.explain(a, "no device", rejected, "")
	case possible >= wanted:
		return ""
	case a.all:
		return s.explain(a, fmt.Sprintf("%d of all %d devices", possible, wanted), rejected, limit)
	}
	return s.explain(a, fmt.Sprintf("%d of %d devices", possible, wanted), rejected, limit)
}

// maybeWithdrawn is for a class that selects no device at all. That may be temporary if devices
// in use hold counters: a driver need not publish devices that they leave no room for.
func (s *search) maybeWithdrawn() string {
	held := 0
	for i, p := range s.pools {
		for index := range p.devices {
			at := ref{int32(i), int32(index)}
			if d, n := s.device(at), s.number(at); d.consumes && (s.taken[n] != 0 || s.paid(d, n)) {
				held++
			}
		}
	}
	if held == 0 {
		return ""
	}
	return fmt.Sprintf("%d in use, and partitions without room may not be published", held)
}

// reject says what keeps a candidate from an alternative, or that nothing does.
func (s *search) reject(a *alternative, c *candidate) (why rejection, open bool) {
	why.because = c.outcome
	if c.outcome == accepted || c.outcome.fails() {
		why.because = s.refuses(a, c, a.constraints)
	}
	switch why.because {
	case unselected:
		why.at = c.verdict.RejectedBy
		if why.at < a.filter.OfClass {
			why.at = 0
		}
	case tainted:
		_, taint := a.filter.Tolerates(s.device(c.ref).spec.Taints)
		why.text = fmt.Sprintf("%s=%s:%s", taint.Key, taint.Value, taint.Effect)
	case constrainedOut:
		why.at = slices.IndexFunc(a.constraints, func(constraint int) bool { return !s.allows(constraint, c.ref) })
	}
	return why, why.because == accepted
}

// atMost is how many of the open devices can be taken at once, and what limits them.
func (s *search) atMost(a *alternative, open []*candidate) (int, string) {
	most, limit := len(open), ""
	if given := s.countersAllow(open); given < most {
		most, limit = given, fmt.Sprintf("counters suffice for %d", given)
	}
	for _, index := range a.constraints {
		constraint := s.claims.constraints[index]
		given := s.constraintAllows(index, open)
		text := fmt.Sprintf("%s: there are %d values", constraint, given)
		if !constraint.distinct {
			text = fmt.Sprintf("%s: at most %d have the same value", constraint, given)
		}
		if given < most {
			most, limit = given, text
		}
	}
	return most, limit
}

// countersAllow bounds how many of some devices can be taken at once, by counters.
func (s *search) countersAllow(open []*candidate) int {
	if !slices.ContainsFunc(open, func(c *candidate) bool { return len(s.device(c.ref).charges) > 0 }) {
		return len(open)
	}
	if !s.plan.finished {
		s.finishPlan()
	}
	entries := make(map[int32][]entry)
	for _, c := range open {
		component := s.plan.symmetry.component[c.number]
		entries[component] = append(entries[component], entry{candidate: c})
	}
	total := 0
	for _, of := range entries {
		total += s.gives(of, len(of))
	}
	return total
}

// explain writes a reason, with the causes in a fixed order.
func (s *search) explain(a *alternative, what string, rejected rejections, limit string) string {
	var text strings.Builder
	text.WriteString(s.claims.describe(a) + ": " + what)
	slices.SortStableFunc(rejected, func(x, y rejection) int {
		return cmp.Or(cmp.Compare(x.because, y.because), cmp.Compare(x.at, y.at))
	})
	for _, why := range rejected {
		text.WriteString(fmt.Sprintf("; %s %d", s.phrase(a, why), why.devices))
	}
	if limit != "" {
		text.WriteString("; " + limit)
	}
	for _, p := range s.pools {
		if p.incomplete {
			text.WriteString(fmt.Sprintf("; pool %s is incomplete", p.id))
		}
	}
	if len(s.pools) == 0 {
		text.WriteString("; there are no devices")
	}
	return text.String()
}

// phrase says why devices are rejected; the caller appends how many.
func (s *search) phrase(a *alternative, why rejection) string {
	switch why.because {
	case unselected:
		if why.at < a.filter.OfClass {
			return fmt.Sprintf("device class %s rejects", a.class)
		}
		return fmt.Sprintf("selector %q rejects", abbreviated(a.filter.Selector(why.at)))
	case unreached:
		return "not for this node:"
	case unfit:
		return "capacity too small:"
	case tainted:
		return fmt.Sprintf("taint %s:", why.text)
	case inUse:
		return "in use:"
	case usedUp:
		return "capacity used up:"
	case overdrawn:
		return "counters used up:"
	}
	return fmt.Sprintf("without a value for %s:", s.claims.constraints[a.constraints[why.at]])
}

// abbreviated shortens a long expression.
func abbreviated(expression string) string {
	const most = 100
	expression = strings.Join(strings.Fields(expression), " ")
	if len(expression) <= most {
		return expression
	}
	return expression[:most] + "..."
}
