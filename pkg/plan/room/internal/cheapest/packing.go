package cheapest

import (
	"cmp"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// packingSteps bounds the work of [nodeSearch.mayPack].
const packingSteps = 100_000

// mayPack says whether the pending pod may fit beside the pods that must come back, if all candidates
// were lifted off the node and put back in any way. If not, no number of moves helps. A search would take
// long to see that, as each pod that comes back can displace another.
func (s *nodeSearch) mayPack() bool {
	if s.packs {
		return true
	}
	defer s.undo(len(s.trail))
	var lifted []int32
	for _, c := range s.Candidates {
		s.states[c.Pod] = victim
		s.trail = append(s.trail, func() { s.states[c.Pod] = candidate })
		if !s.Judge.Regains(c.Pod) {
			continue // It may stay where it could not return to.
		}
		lifted = append(lifted, c.Pod)
		requests, _ := s.Judge.Returning(lifted)
		s.addRequests(c.Pod, requests)
	}
	// Once true, it is not asked again: the answer does not depend on the stage.
	s.packs = s.pack(s.work.spent + packingSteps)
	return s.packs
}

// pack says whether all requests fit without the end of more pods, or that it cannot tell in time.
func (s *nodeSearch) pack(deadline int) bool {
	defer s.undo(len(s.trail))
	for s.work.spent < deadline {
		if s.estimate().impossible {
			return false
		}
		if w := s.undecided(); w != nil {
			packs := false
			s.eachAlternative(w, func() { packs = packs || s.pack(deadline) })
			return packs
		}
		if w, _ := s.nextAssignment(estimate{}); w == nil {
			return true
		}
		// The largest request has the fewest places, so a dead end shows early.
		w, offer := s.largestAssignment()
		before := len(s.trail)
		if s.assign(w, offer); s.pack(deadline) {
			return true
		}
		s.undo(before)
		for _, alike := range s.offersLike(w, offer) {
			s.forbid(w, alike)
		}
	}
	return true
}

// offersLike returns an offer, and those that are the same on physical devices that no request can tell from
// its own. If one leads nowhere, none does.
func (s *nodeSearch) offersLike(w *openRequest, offer int) []int {
	offers, alike := w.alternative.Offers, []int{offer}
	// A constraint can tell devices apart by an attribute, which the description lacks.
	if slices.ContainsFunc(s.open, func(w *openRequest) bool { return len(w.alternative.Constraints) > 0 }) {
		return alike
	}
	own := s.describe(&offers[offer])
	for i := offer + 1; i < len(offers); i++ {
		if o := &offers[i]; o.Unit != offers[offer].Unit && slices.Equal(o.Counters, offers[offer].Counters) && slices.Equal(s.describe(o), own) {
			alike = append(alike, i)
		}
	}
	return alike
}

// unitUsage is one line in the description of a physical device: a request could get one of its devices
// so many times, and would then take an amount of a resource of which so much is left. Numbers are
// relative to the physical device, so that two of them can have equal descriptions.
type unitUsage struct {
	request, device, uses int
	// offset is that of the resource among the counters, or else among the device's own.
	offset       int32
	isCounter    bool
	amount, left float64
}

// describe lists all that the requests can still take of an offer's physical device. The offer's own
// device is number 0.
func (s *nodeSearch) describe(of *ledger.Offer) (lines []unitUsage) {
	devices := []int32{of.Device}
	for position, w := range s.open {
		for i := range w.alternative.Offers {
			o := &w.alternative.Offers[i]
			if o.Unit != of.Unit || w.remaining() == 0 || s.uses(w, i) == 0 || !s.free(o) {
				continue
			}
			if !slices.Contains(devices, o.Device) {
				devices = append(devices, o.Device)
			}
			s.eachUsage(o, func(resource int32, amount float64) bool {
				line := unitUsage{request: position, device: slices.Index(devices, o.Device), uses: s.uses(w, i), offset: resource - o.FirstOwn}
				if resource < o.FirstOwn { // A pool's counters are numbered before its devices.
					line.offset, line.isCounter = resource-o.FirstCounter, true
				}
				line.amount, line.left = amount, s.left[resource]+s.freed(resource)
				lines = append(lines, line)
				return true
			})
		}
	}
	return lines
}

// freed is what has come back of a resource.
func (s *nodeSearch) freed(resource int32) float64 {
	return -s.outstanding(Deficit{Allocations: s.Node.Allocations(resource)})
}

// largestAssignment returns the first free offer of the request that takes most. Each request that remains has one.
func (s *nodeSearch) largestAssignment() (*openRequest, int) {
	remaining := slices.DeleteFunc(slices.Clone(s.open), func(w *openRequest) bool { return w.remaining() == 0 })
	w := slices.MaxFunc(remaining, func(a, b *openRequest) int {
		return cmp.Compare(a.alternative.Offers[0].Fraction, b.alternative.Offers[0].Fraction)
	})
	offer := 0
	for s.uses(w, offer) == 0 || !s.free(&w.alternative.Offers[offer]) {
		offer++
	}
	return w, offer
}
