package cheapest

import (
	"cmp"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/room/internal/ledger"
)

// packingSteps bounds the work of [search.mayPack].
const packingSteps = 100_000

// mayPack says whether the pending pod may fit beside the pods that must come back, if all candidates
// were lifted off the node and put back in any way. If not, no number of moves helps. A search would take
// long to see that, as each pod that comes back can displace another.
func (s *search) mayPack() bool {
	if s.packs {
		return true
	}
	defer s.undo(len(s.trail))
	var lifted []int32
	for _, c := range s.Candidates {
		s.fates[c.Pod] = gone
		s.trail = append(s.trail, func() { s.fates[c.Pod] = open })
		if !s.Judge.Regains(c.Pod) {
			continue // It may stay where it could not return to.
		}
		lifted = append(lifted, c.Pod)
		requests, _ := s.Judge.Returning(lifted)
		s.want(c.Pod, requests)
	}
	s.packs = s.pack(s.work.spent + packingSteps)
	return s.packs
}

// pack says whether all wants fit without the end of more pods, or that it cannot tell in time.
func (s *search) pack(deadline int) bool {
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
		if w, _ := s.nextPick(estimate{}); w == nil {
			return true
		}
		w, offer := s.largestPick()
		before := len(s.trail)
		if s.pick(w, offer); s.pack(deadline) {
			return true
		}
		s.undo(before)
		for _, alike := range s.offersLike(w, offer) {
			s.forbid(w, alike)
		}
	}
	return true
}

// offersLike returns an offer, and those that are the same on physical devices that no want can tell from
// its own. If one leads nowhere, none does.
func (s *search) offersLike(w *want, offer int) []int {
	offers, alike := w.alternative.Offers, []int{offer}
	if slices.ContainsFunc(s.wants, func(w *want) bool { return len(w.alternative.Constraints) > 0 }) {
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

// describe lists all that the wants can still take of an offer's physical device, and what is left of it.
func (s *search) describe(of *ledger.Offer) (numbers []float64) {
	devices := []int32{of.Device}
	for position, w := range s.wants {
		for i := range w.alternative.Offers {
			o := &w.alternative.Offers[i]
			if o.Unit != of.Unit || w.remaining() == 0 || s.uses(w, i) == 0 || !s.free(o) {
				continue
			}
			if !slices.Contains(devices, o.Device) {
				devices = append(devices, o.Device)
			}
			numbers = append(numbers, math.Inf(1), float64(position), float64(slices.Index(devices, o.Device)), float64(s.uses(w, i)))
			s.eachTake(o, func(stock int32, amount float64) bool {
				relative := -1 - (stock - o.FirstCounter)
				if stock >= o.FirstOwn {
					relative = stock - o.FirstOwn
				}
				numbers = append(numbers, float64(relative), amount, s.left[stock]+s.freed(stock))
				return true
			})
		}
	}
	return numbers
}

// freed is what has come back of a stock.
func (s *search) freed(stock int32) float64 { return -s.open(Need{Holds: s.Node.Holds(stock)}) }

// largestPick returns the first free offer of the want that takes most. Each want that remains has one.
func (s *search) largestPick() (*want, int) {
	remaining := slices.DeleteFunc(slices.Clone(s.wants), func(w *want) bool { return w.remaining() == 0 })
	w := slices.MaxFunc(remaining, func(a, b *want) int {
		return cmp.Compare(a.alternative.Offers[0].Volume, b.alternative.Offers[0].Volume)
	})
	offer := 0
	for s.uses(w, offer) == 0 || !s.free(&w.alternative.Offers[offer]) {
		offer++
	}
	return w, offer
}
