package cheapest

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// assigning is which devices have been chosen for which requests. An assignment takes its resources whether or
// not they are left. What it overdraws must come back from victims.
type assigning struct {
	open        []*openRequest
	assignments []assignment
	// left is the ledger's own slice until the first assignment.
	left      []float64
	copied    bool
	overdrawn []int32
}

// pendingPod is the owner of the problem's requests.
const pendingPod = -1

// openRequest is a request, or several equal ones, with the devices that it still lacks.
type openRequest struct {
	request *ledger.Request
	owner   int32
	// alternative is nil until it is chosen.
	alternative *ledger.Alternative
	// copies is the number of requests, and assigned that of their devices so far.
	copies, assigned int
	// used is how often each offer was assigned, or [ledger.Many] if it may not be again. It is nil until
	// something is decided, and decisions counts what is.
	used      []int
	decisions int
}

type assignment struct {
	openRequest *openRequest
	device      int32
	// joins says that it counts on the counters that other shares of the device have paid for.
	joins bool
}

func (w *openRequest) remaining() int { return w.copies*w.alternative.Count - w.assigned }

// addRequests adds the requests of a pod. Equal ones become one, so that their orders are not tried.
func (s *nodeSearch) addRequests(owner int32, requests []*ledger.Request) {
	for _, r := range requests {
		plain := len(r.Alternatives) == 1 && len(r.Alternatives[0].Constraints) == 0
		if i := slices.IndexFunc(s.open, func(w *openRequest) bool { return plain && w.request == r && w.decisions == 0 }); i >= 0 {
			s.open[i].copies++
			s.trail = append(s.trail, func() { s.open[i].copies-- })
			continue
		}
		w := &openRequest{request: r, owner: owner, copies: 1}
		if len(r.Alternatives) == 1 {
			w.alternative = &r.Alternatives[0]
		}
		s.open = append(s.open, w)
		s.trail = append(s.trail, func() { s.open = s.open[:len(s.open)-1] })
	}
}

// undecided returns a request whose alternative is not chosen, nil if there is none.
func (s *nodeSearch) undecided() *openRequest {
	if i := slices.IndexFunc(s.open, func(w *openRequest) bool { return w.alternative == nil }); i >= 0 {
		return s.open[i]
	}
	return nil
}

func (s *nodeSearch) eachAlternative(w *openRequest, do func()) {
	for i := range w.request.Alternatives {
		w.alternative, w.used = &w.request.Alternatives[i], nil
		do()
	}
	w.alternative, w.used = nil, nil
}

// uses is how many more times an offer may be assigned.
func (s *nodeSearch) uses(w *openRequest, offer int) int {
	o := &w.alternative.Offers[offer]
	uses := min(w.copies, o.Most)
	if w.used != nil {
		uses -= w.used[offer]
	}
	if uses <= 0 || !s.allows(w, o.Device) {
		return 0
	}
	return uses
}

// allows checks a device against the assignments that share a constraint with a request. Values that it
// cannot compare pass, and the judge decides.
func (s *nodeSearch) allows(w *openRequest, device int32) bool {
	for _, c := range w.alternative.Constraints {
		for _, p := range s.assignments {
			if p.openRequest.owner != w.owner || !slices.Contains(p.openRequest.alternative.Constraints, c) {
				continue
			}
			s.work.Spend(1)
			own, known := s.Node.Value(device, c.Attribute)
			other, otherKnown := s.Node.Value(p.device, c.Attribute)
			if own == "" || other == "" || known && otherKnown && (own == other) == c.Distinct {
				return false
			}
		}
	}
	return true
}

func (s *nodeSearch) assigned(device int32) bool {
	return slices.ContainsFunc(s.assignments, func(p assignment) bool { return p.device == device })
}

// paid says whether claims that have not all ended pay for an offer's counters.
func (s *nodeSearch) paid(o *ledger.Offer) bool {
	if !o.Paid || len(o.Counters) == 0 {
		return o.Paid
	}
	return !slices.ContainsFunc(s.Node.Allocations(o.FirstCounter+o.Counters[0].Resource), func(h ledger.Allocation) bool {
		return h.Device == o.Device && !slices.ContainsFunc(h.Pods, func(pod int32) bool { return s.states[pod] != victim })
	})
}

// eachUsage visits what an offer would take, for as long as visit returns true. It says whether that was all.
func (s *nodeSearch) eachUsage(o *ledger.Offer, visit func(resource int32, amount float64) bool) bool {
	for _, usage := range o.Own {
		if !visit(o.FirstOwn+usage.Resource, usage.Amount) {
			return false
		}
	}
	if o.Shared && s.assigned(o.Device) || s.paid(o) {
		return true
	}
	for _, usage := range o.Counters {
		if !visit(o.FirstCounter+usage.Resource, usage.Amount) {
			return false
		}
	}
	return true
}

// free says whether an offer needs no more pods to end.
func (s *nodeSearch) free(o *ledger.Offer) bool {
	s.work.Spend(1)
	return s.eachUsage(o, func(resource int32, amount float64) bool {
		return amount <= s.left[resource] || s.outstanding(s.deficitOf(resource, amount)) <= 0
	})
}

func (s *nodeSearch) assign(w *openRequest, offer int) {
	if !s.copied {
		s.left, s.copied = slices.Clone(s.left), true
	}
	o, overdrawn := &w.alternative.Offers[offer], len(s.overdrawn)
	before := make([]ledger.Usage, 0, len(o.Own)+len(o.Counters))
	s.eachUsage(o, func(resource int32, amount float64) bool {
		before = append(before, ledger.Usage{Resource: resource, Amount: s.left[resource]})
		if s.left[resource] -= amount; s.left[resource] < 0 && !slices.Contains(s.overdrawn, resource) {
			s.overdrawn = append(s.overdrawn, resource)
		}
		return true
	})
	s.use(w, offer, 1)
	s.assignments = append(s.assignments, assignment{w, o.Device, s.paid(o) && !s.assigned(o.Device)})
	w.assigned++
	s.trail = append(s.trail, func() {
		w.assigned--
		s.assignments, s.overdrawn = s.assignments[:len(s.assignments)-1], s.overdrawn[:overdrawn]
		for _, old := range before {
			s.left[old.Resource] = old.Amount
		}
	})
}

func (s *nodeSearch) forbid(w *openRequest, offer int) { s.use(w, offer, ledger.Many) }

func (s *nodeSearch) use(w *openRequest, offer, times int) {
	if w.used == nil {
		w.used = make([]int, len(w.alternative.Offers))
	}
	w.used[offer] += times
	w.decisions++
	s.trail = append(s.trail, func() {
		w.used[offer] -= times
		w.decisions--
	})
}

// nextAssignment returns the offer to decide on next. The request is nil if the devices that are free suffice for
// all requests; then it does not matter which they get.
func (s *nodeSearch) nextAssignment(e estimate) (*openRequest, int) {
	if e.openRequest != nil {
		return e.openRequest, e.offer
	}
	defer s.undo(len(s.trail))
	// Try first fit on the free devices. If that serves all requests, the ledger is satisfied, and no other
	// assignment could need fewer victims. If not, branch on its first choice.
	var first *openRequest
	firstOffer := 0
	for _, w := range s.open {
		for offer := 0; w.remaining() > 0; {
			switch {
			case offer == len(w.alternative.Offers):
				return first, firstOffer
			case s.uses(w, offer) == 0 || !s.free(&w.alternative.Offers[offer]):
				offer++
				continue
			case first == nil:
				first, firstOffer = w, offer
			}
			s.assign(w, offer)
		}
	}
	// A new share keeps the counters of its device taken, which another assignment may have counted on.
	if slices.ContainsFunc(s.overdrawn, func(resource int32) bool { return s.outstanding(s.deficitOf(resource, 0)) > 0 }) {
		return first, firstOffer
	}
	return nil, 0
}
