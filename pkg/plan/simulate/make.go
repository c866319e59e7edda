package simulate

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Make plans where the pending pods go. Its first plan is first fit, in the order of priority, age,
// namespace and name. Where prices differ, and with policy best-fit, it makes others and takes the
// best, which leaves no more pods unplaced than first fit and, for the same pods, costs no more. An
// error means that the input is wrong as a whole, or that the context has ended.
func Make(ctx context.Context, in *Input, options Options) (*Plan, error) {
	c, err := newCluster(ctx, in, options)
	if err != nil {
		return nil, err
	}
	if err := c.estimateClasses(ctx); err != nil {
		return nil, err
	}
	classes := c.countClasses()
	c.excludeTypes(classes)
	stayIn(classes, rankClouds(classes))
	best, err := c.plan(ctx, strategy{policy: allocator.Predict})
	if err != nil {
		return nil, err
	}
	firstFit := best.Totals.Price
	var others []strategy
	if best.Totals.NodeClaims > 0 && c.pricesDiffer() {
		others = append(others, strategy{policy: allocator.Predict, byPrice: true})
		if c.settings.Policy == allocator.BestFit {
			others = append(others, strategy{policy: allocator.BestFit, byPrice: true})
		}
	}
	if c.settings.Policy == allocator.BestFit {
		others = append(others, strategy{policy: allocator.BestFit, largestFirst: true}, strategy{policy: allocator.BestFit})
	}
	for _, way := range others {
		other, err := c.plan(ctx, way)
		if err != nil {
			return nil, err
		}
		// On a tie the best-fit plan wins, as it makes the best use of devices.
		if order := comparePlans(other, best); order < 0 || order == 0 && way.policy == allocator.BestFit {
			best = other
		}
	}
	best.Policy, best.Totals.FirstFitPrice = c.settings.Policy, firstFit
	return best, nil
}

// policy returns the chosen policy.
func (o Options) policy() (allocator.Policy, error) {
	switch o.Policy {
	case "":
		return allocator.Predict, nil
	case allocator.Predict, allocator.BestFit:
		return o.Policy, nil
	}
	return "", fmt.Errorf("policy %q is unknown; valid values: %s, %s", o.Policy, allocator.Predict, allocator.BestFit)
}

// strategy is a way to make a plan.
type strategy struct {
	policy       allocator.Policy
	largestFirst bool
	// byPrice gives each node claim a budget, and gives new nodes to the costliest pods first.
	byPrice bool
}

func (c *cluster) plan(ctx context.Context, way strategy) (*Plan, error) {
	p, err := c.newPlanner(way.policy)
	if err != nil {
		return nil, err
	}
	pods, err := p.placeNominated(ctx)
	if err != nil {
		return nil, err
	}
	if way.largestFirst {
		sortBy(pods, func(k *podClass) float64 { return k.size })
	}
	if way.byPrice {
		// On nodes that exist the order is kube-scheduler's, whatever pods cost.
		if pods, err = p.placeAll(ctx, pods, p.onNode); err != nil {
			return nil, err
		}
		sortBy(pods, func(k *podClass) float64 { return k.value })
		p.waiting = runsOf(pods)
	}
	// A pod may have an affinity for one that comes after it.
	for before := math.MaxInt; len(pods) < before; {
		before = len(pods)
		if pods, err = p.placeAll(ctx, pods, p.anywhere); err != nil {
			return nil, err
		}
	}
	p.notPlaced = append(p.notPlaced, pods...)
	if c.settings.Consolidate != nil {
		if err := p.consolidate(ctx); err != nil {
			return nil, err
		}
	}
	return p.finish(ctx)
}

// comparePlans puts the better plan first: by the pods that it leaves unplaced, highest priority
// first, then by its nodes of unknown price, by price, and by number of nodes.
func comparePlans(a, b *Plan) int {
	priorities := func(p *Plan) (all []int32) {
		for _, pod := range p.NotPlaced {
			all = append(all, pod.Priority)
		}
		return all
	}
	if a.Totals.NotPlaced > b.Totals.NotPlaced {
		return 1
	}
	priceA, unknownA := priceOf(a.NodeClaims)
	priceB, unknownB := priceOf(b.NodeClaims)
	return cmp.Or(slices.Compare(priorities(a), priorities(b)), cmp.Compare(unknownA, unknownB), cmp.Compare(priceA, priceB), cmp.Compare(len(a.NodeClaims), len(b.NodeClaims)))
}
