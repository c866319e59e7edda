package pack

import (
	"cmp"
	"math"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// First fit adds pods to a node claim for as long as any instance type has room, so it ends up with
// the largest types, whatever they cost. A plan by price decides what a node claim may cost when it
// opens it: it roughly fills each instance type with the remaining pods, and takes the price of the
// type that holds the most for the money.

// lookahead is how many runs of pods are looked at to fill a node roughly.
const lookahead = 64

func (c *Cluster) pricesDiffer() bool {
	return slices.ContainsFunc(c.Options, func(o *newnodes.Option) bool { return o.Cost() != c.Options[0].Cost() })
}

// podRun is a sequence of consecutive pods of one class.
type podRun struct {
	class *podClass
	pods  int
}

func runsOf(pods []*PendingPod) []podRun {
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
func sortBy(pods []*PendingPod, measure func(*podClass) float64) {
	slices.SortStableFunc(pods, func(a, b *PendingPod) int {
		return cmp.Or(
			cmp.Compare(corehelpers.PodPriority(b.Pod), corehelpers.PodPriority(a.Pod)),
			cmp.Compare(measure(b.class), measure(a.class)), cmp.Compare(a.class.Number, b.class.Number),
		)
	})
}

// shortlist returns a new node claim's options, all of the highest weight, and what it may cost.
func (p *Planner) shortlist(open []*newnodes.Option) (options []*newnodes.Option, budget float64) {
	options = fallbacksWithin(open, newnodes.UnknownPrice)
	if len(p.waiting) == 0 {
		return options, newnodes.UnknownPrice
	}
	budget, most := options[0].Cost(), 0.0
	for _, o := range options {
		if budget == 0 || o.Cost() == newnodes.UnknownPrice {
			break
		}
		// Among equally good options, the largest needs the fewest nodes.
		if worth := p.roughlyFilled(o) / o.Cost(); worth > 0 && worth >= most-rounding {
			budget, most = o.Cost(), worth
		}
	}
	return fallbacksWithin(options, budget), budget
}

// fallbacksWithin returns the options of the first one's weight that are not much dearer than a budget.
func fallbacksWithin(options []*newnodes.Option, budget float64) []*newnodes.Option {
	weight := options[0].Pool().Weight
	return slices.DeleteFunc(slices.Clone(options), func(o *newnodes.Option) bool {
		return o.Pool().Weight != weight || o.Cost() > budget*model.FallbackFactor && !o.Pool().KeepDearTypes
	})
}

// roughlyFilled is the value of the waiting pods that a node would take, going by their sizes.
func (p *Planner) roughlyFilled(o *newnodes.Option) (value float64) {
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
func priceOf(claims []model.NodeClaim) (sum float64, unknown int) {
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
