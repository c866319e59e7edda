package cheapest

import (
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// picking is which devices have been chosen for which requests. A pick takes its stocks whether or not
// they are left. What it overdraws must come back from pods that end.
type picking struct {
	wants []*want
	picks []pick
	// left is the ledger's own slice until the first pick.
	left      []float64
	copied    bool
	overdrawn []int32
}

// pendingPod is the owner of the problem's requests.
const pendingPod = -1

// want is a request, or several equal ones, with what is still to be picked for it.
type want struct {
	request *ledger.Request
	owner   int32
	// alternative is nil until it is chosen.
	alternative *ledger.Alternative
	// copies is the number of requests, and picked that of their devices so far.
	copies, picked int
	// used is how often each offer was picked, or [ledger.Many] if it may not be again. It is nil until
	// something is decided, and decisions counts what is.
	used      []int
	decisions int
}

type pick struct {
	want   *want
	device int32
	// joins says that it counts on the counters that other shares of the device have paid for.
	joins bool
}

func (w *want) remaining() int { return w.copies*w.alternative.Count - w.picked }

// want adds the requests of a pod. Equal ones become one, so that their orders are not tried.
func (s *search) want(owner int32, requests []*ledger.Request) {
	for _, r := range requests {
		plain := len(r.Alternatives) == 1 && len(r.Alternatives[0].Constraints) == 0
		if i := slices.IndexFunc(s.wants, func(w *want) bool { return plain && w.request == r && w.decisions == 0 }); i >= 0 {
			s.wants[i].copies++
			s.trail = append(s.trail, func() { s.wants[i].copies-- })
			continue
		}
		w := &want{request: r, owner: owner, copies: 1}
		if len(r.Alternatives) == 1 {
			w.alternative = &r.Alternatives[0]
		}
		s.wants = append(s.wants, w)
		s.trail = append(s.trail, func() { s.wants = s.wants[:len(s.wants)-1] })
	}
}

// undecided returns a want whose alternative is not chosen, nil if there is none.
func (s *search) undecided() *want {
	if i := slices.IndexFunc(s.wants, func(w *want) bool { return w.alternative == nil }); i >= 0 {
		return s.wants[i]
	}
	return nil
}

func (s *search) eachAlternative(w *want, do func()) {
	for i := range w.request.Alternatives {
		w.alternative, w.used = &w.request.Alternatives[i], nil
		do()
	}
	w.alternative, w.used = nil, nil
}

// uses is how many more times an offer may be picked.
func (s *search) uses(w *want, offer int) int {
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

// allows checks a device against the picks that share a constraint with a want.
func (s *search) allows(w *want, device int32) bool {
	for _, c := range w.alternative.Constraints {
		for _, p := range s.picks {
			if p.want.owner != w.owner || !slices.Contains(p.want.alternative.Constraints, c) {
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

func (s *search) picked(device int32) bool {
	return slices.ContainsFunc(s.picks, func(p pick) bool { return p.device == device })
}

// paid says whether claims that have not all ended pay for an offer's counters.
func (s *search) paid(o *ledger.Offer) bool {
	if !o.Paid || len(o.Counters) == 0 {
		return o.Paid
	}
	return !slices.ContainsFunc(s.Node.Holds(o.FirstCounter+o.Counters[0].Stock), func(h ledger.Hold) bool {
		return h.Device == o.Device && !slices.ContainsFunc(h.Pods, func(pod int32) bool { return s.fates[pod] != gone })
	})
}

// eachTake visits what an offer would take, for as long as visit returns true. It says whether that was all.
func (s *search) eachTake(o *ledger.Offer, visit func(stock int32, amount float64) bool) bool {
	for _, take := range o.Own {
		if !visit(o.FirstOwn+take.Stock, take.Amount) {
			return false
		}
	}
	if o.Shared && s.picked(o.Device) || s.paid(o) {
		return true
	}
	for _, take := range o.Counters {
		if !visit(o.FirstCounter+take.Stock, take.Amount) {
			return false
		}
	}
	return true
}

// free says whether an offer needs no more pods to end.
func (s *search) free(o *ledger.Offer) bool {
	s.work.Spend(1)
	return s.eachTake(o, func(stock int32, amount float64) bool {
		return amount <= s.left[stock] || s.open(s.gapOf(stock, amount)) <= 0
	})
}

func (s *search) pick(w *want, offer int) {
	if !s.copied {
		s.left, s.copied = slices.Clone(s.left), true
	}
	o, overdrawn := &w.alternative.Offers[offer], len(s.overdrawn)
	before := make([]ledger.Take, 0, len(o.Own)+len(o.Counters))
	s.eachTake(o, func(stock int32, amount float64) bool {
		before = append(before, ledger.Take{Stock: stock, Amount: s.left[stock]})
		if s.left[stock] -= amount; s.left[stock] < 0 && !slices.Contains(s.overdrawn, stock) {
			s.overdrawn = append(s.overdrawn, stock)
		}
		return true
	})
	s.use(w, offer, 1)
	s.picks = append(s.picks, pick{w, o.Device, s.paid(o) && !s.picked(o.Device)})
	w.picked++
	s.trail = append(s.trail, func() {
		w.picked--
		s.picks, s.overdrawn = s.picks[:len(s.picks)-1], s.overdrawn[:overdrawn]
		for _, old := range before {
			s.left[old.Stock] = old.Amount
		}
	})
}

func (s *search) forbid(w *want, offer int) { s.use(w, offer, ledger.Many) }

func (s *search) use(w *want, offer, times int) {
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

// nextPick returns the offer to decide on next. The want is nil if the devices that are free suffice for
// all requests; then it does not matter which they get.
func (s *search) nextPick(e estimate) (*want, int) {
	if e.want != nil {
		return e.want, e.offer
	}
	defer s.undo(len(s.trail))
	var first *want
	firstOffer := 0
	for _, w := range s.wants {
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
			s.pick(w, offer)
		}
	}
	// A new share keeps the counters of its device taken, which another pick may have counted on.
	if slices.ContainsFunc(s.overdrawn, func(stock int32) bool { return s.open(s.gapOf(stock, 0)) > 0 }) {
		return first, firstOffer
	}
	return nil, 0
}
