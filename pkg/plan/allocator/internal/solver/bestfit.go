package solver

import (
	"cmp"
	"slices"
)

// BestFit tries the candidates of each request in a different order than kube-scheduler:
//
//  1. Devices that are already shared, starting with the one that has least left after this
//     request: a device that is opened stays open, and others stay whole.
//  2. Devices whose capacities are smaller: the mean of the device's capacities, each
//     as a fraction of the largest of that name among the candidates. A request gets
//     the smallest partition that suffices.
//  3. Devices that take less of their counters: the mean fraction over the counters.
//  4. Devices whose counters are used more: partitions gather on few GPUs.
//  5. Publishing order.
//
// The order is computed when the search reaches a request, so it reflects the devices that
// earlier requests have taken. It leaves no candidate out.

// fitness orders candidates: lower is tried first.
type fitness struct {
	candidate candidate
	// open is 0 for a device that is shared already, and 1 for others.
	open int
	// left is the fraction that is left of an open device's tightest capacity.
	left float64
	// size and charges are fractions of the largest candidate and of the counters, and
	// free is the fraction of the counters that nobody uses yet.
	size, charges, free float64
}

// ordered are the candidates of an alternative in the order in which to try them.
func (s *search) ordered(a *alternative, candidates []candidate) []candidate {
	if a.all || len(candidates) < 2 {
		return candidates
	}
	largest := s.largest(candidates)
	order := make([]fitness, len(candidates))
	for i := range candidates {
		order[i] = s.fitnessOf(&candidates[i], largest)
	}
	slices.SortStableFunc(order, func(x, y fitness) int {
		return cmp.Or(
			cmp.Compare(x.open, y.open), cmp.Compare(x.left, y.left), cmp.Compare(x.size, y.size),
			cmp.Compare(x.charges, y.charges), cmp.Compare(x.free, y.free),
		)
	})
	result := make([]candidate, len(order))
	for i := range order {
		result[i] = order[i].candidate
	}
	return result
}

// largest are the largest capacities of the candidates, in units, by name.
func (s *search) largest(candidates []candidate) map[string]float64 {
	result := make(map[string]float64)
	for i := range candidates {
		for _, c := range s.device(candidates[i].ref).capacities {
			result[string(c.Name)] = max(result[string(c.Name)], c.Value.Float())
		}
	}
	return result
}

func (s *search) fitnessOf(c *candidate, largest map[string]float64) fitness {
	d := s.device(c.ref)
	f := fitness{candidate: *c, open: 1}
	if s.paid(d, c.number) {
		f.open, f.left = 0, 1
		used := s.shareIn(c.number).used
		for i, takes := range c.verdict.Consumed {
			left := d.capacities[i].Value.Minus(used[i]).Minus(takes.Amount)
			if takes.Amount.Positive() {
				f.left = min(f.left, fraction(left.Float(), d.capacities[i].Value.Float()))
			}
		}
	}
	for _, capacity := range d.capacities {
		f.size += fraction(capacity.Value.Float(), largest[string(capacity.Name)])
	}
	f.size = fraction(f.size, float64(len(d.capacities)))
	left := s.poolsOf[c.ref.pool].left
	for _, charge := range d.charges {
		whole := d.pool.counters[charge.counter].value.Float()
		f.charges += fraction(charge.amount.Float(), whole)
		f.free += fraction(left[charge.counter].Float(), whole)
	}
	f.charges = fraction(f.charges, float64(len(d.charges)))
	f.free = fraction(f.free, float64(len(d.charges)))
	return f
}

// fraction is part/whole, or 0 if there is no whole.
func fraction(part, whole float64) float64 {
	if whole <= 0 {
		return 0
	}
	return part / whole
}
