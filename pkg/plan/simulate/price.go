package simulate

import (
	"cmp"
	"math"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/utils/ptr"
)

// First fit adds pods to a node claim for as long as any instance type has room, so it ends up with
// the largest types, whatever they cost. A plan by price decides what a node claim may cost when it
// opens it: it roughly fills each instance type with the remaining pods, and takes the price of the
// type that holds the most for the money.

// unknownPrice is higher than any known price.
var unknownPrice = math.Inf(1)

// lookahead is how many runs of pods are looked at to fill a node roughly.
const lookahead = 64

func (o *launchOption) price() float64 { return ptr.Deref(o.offering.Price, unknownPrice) }

func (c *cluster) pricesDiffer() bool {
	return slices.ContainsFunc(c.options, func(o *launchOption) bool { return o.price() != c.options[0].price() })
}

// podRun is a sequence of consecutive pods of one class.
type podRun struct {
	class *podClass
	pods  int
}

func runsOf(pods []*podState) []podRun {
	var runs []podRun
	for _, pod := range pods {
		if len(runs) == 0 || runs[len(runs)-1].class != pod.class {
			runs = append(runs, podRun{class: pod.class})
		}
		runs[len(runs)-1].pods++
	}
	return runs
}

// advance drops the first pod.
func advance(runs []podRun) []podRun {
	if len(runs) > 0 {
		if runs[0].pods--; runs[0].pods == 0 {
			return runs[1:]
		}
	}
	return runs
}

// sortBy orders pods of the same priority by a measure, the largest first.
func sortBy(pods []*podState, measure func(*podClass) float64) {
	slices.SortStableFunc(pods, func(a, b *podState) int {
		return cmp.Or(
			cmp.Compare(corehelpers.PodPriority(b.pod), corehelpers.PodPriority(a.pod)),
			cmp.Compare(measure(b.class), measure(a.class)), cmp.Compare(a.class.number, b.class.number),
		)
	})
}

// shortlist returns a new node claim's options, all of the highest weight, and what it may cost.
func (p *planner) shortlist(open []*launchOption) (options []*launchOption, budget float64) {
	options = fallbacksWithin(open, unknownPrice)
	if len(p.waiting) == 0 {
		return options, unknownPrice
	}
	budget, most := options[0].price(), 0.0
	for _, o := range options {
		if budget == 0 || o.price() == unknownPrice {
			break
		}
		// Among equally good options, the largest needs the fewest nodes.
		if worth := p.roughlyFilled(o) / o.price(); worth > 0 && worth >= most-rounding {
			budget, most = o.price(), worth
		}
	}
	return fallbacksWithin(options, budget), budget
}

// fallbacksWithin returns the options of the first one's weight that are not much dearer than a budget.
func fallbacksWithin(options []*launchOption, budget float64) []*launchOption {
	weight := options[0].pool().Weight
	return slices.DeleteFunc(slices.Clone(options), func(o *launchOption) bool {
		return o.pool().Weight != weight || o.price() > budget*FallbackFactor && !o.pool().KeepDearTypes
	})
}

// roughlyFilled is the value of the waiting pods that a node would take, going by their sizes.
func (p *planner) roughlyFilled(o *launchOption) (value float64) {
	left := 1 + rounding
	for _, r := range p.waiting[:min(lookahead, len(p.waiting))] {
		part, fits := r.class.fractionOf(o)
		if !fits || r.class.exclusion(o) != "" {
			continue
		}
		pods := float64(r.pods)
		if part > 0 {
			pods = min(pods, math.Floor(left/part))
		}
		value, left = value+pods*r.class.value, left-pods*part
	}
	return value
}

// priceOf sums up the prices that are known, and counts the others.
func priceOf(claims []NodeClaim) (sum float64, unknown int) {
	for _, claim := range claims {
		if claim.Price == nil {
			unknown++
		} else {
			sum += *claim.Price
		}
	}
	return decimal(sum), unknown
}

// decimal rounds off the error that binary floating point adds to sums of decimal prices.
func decimal(price float64) float64 { return math.Round(price*1e6) / 1e6 }
