package simulate

import (
	"context"
	"fmt"
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Make plans where the pending pods go. Its first plan is first fit, in the order of priority, age,
// namespace and name. Where prices differ, where something is scarce, and with policy best-fit, it
// makes others and takes the best, which serves no priority worse than first fit and, for the same
// pods, costs no more. An error means that the input is wrong as a whole, or that the context has ended.
func Make(ctx context.Context, in *Input, options Options) (*Plan, error) {
	c, err := newCluster(ctx, in, options)
	if err != nil {
		return nil, err
	}
	if err := c.estimateClasses(ctx); err != nil {
		return nil, err
	}
	winner, err := c.planInOneCloud(ctx)
	if err != nil {
		return nil, err
	}
	if c.settings.Consolidate != nil {
		if err := winner.best.consolidate(ctx); err != nil {
			return nil, err
		}
	}
	plan, err := winner.best.finish(ctx)
	if err != nil {
		return nil, err
	}
	plan.Policy, plan.Totals.FirstFitPrice = c.settings.Policy, winner.firstFitPrice
	return plan, nil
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

// small says whether a plan is so quick that many can be made.
func (c *cluster) small() bool {
	return len(c.pending) <= 200 && len(c.in.Pods)+len(c.nodes) <= 5000
}

// planInOneCloud plans in the cloud that suits the pods best. An estimate of the price assumes full
// nodes, so for a small input it plans in each cloud that differs in nothing else.
func (c *cluster) planInOneCloud(ctx context.Context) (winner *comparison, _ error) {
	classes := c.countClasses()
	excludeTypes(classes)
	ranks := rankClouds(classes)
	orders := [][]cloudRank{ranks}
	for i := 1; i < len(ranks) && c.small(); i++ {
		if r := ranks[i]; r.unserved == ranks[0].unserved && r.unpriced == ranks[0].unpriced && r.price > 0 {
			orders = append(orders, slices.Concat(ranks[i:i+1], ranks[:i], ranks[i+1:]))
		}
	}
	var chosen []cloudRank
	for _, order := range orders {
		stayIn(classes, order)
		s := &comparison{cluster: c, classes: classes}
		if err := s.run(ctx); err != nil {
			return nil, err
		}
		if winner == nil || s.best.compare(winner.best) < 0 {
			winner, chosen = s, order
		}
	}
	if len(orders) > 1 {
		stayIn(classes, chosen)
	}
	return winner, nil
}

// comparison makes drafts by several strategies, each only where it can help, and keeps the best.
type comparison struct {
	cluster *cluster
	classes []classCount
	best    *draft
	// firstFitPrice is nil if it is unknown.
	firstFitPrice *float64
}

func (s *comparison) run(ctx context.Context) error {
	c := s.cluster
	first, err := s.try(ctx, strategy{policy: allocator.Predict})
	if err != nil {
		return err
	}
	if first.unpriced == 0 && len(first.nodeClaims) > 0 {
		s.firstFitPrice = new(first.price)
	}
	byPrice := len(first.nodeClaims) > 0 && c.pricesDiffer()
	var others []strategy
	if byPrice {
		others = append(others, strategy{policy: allocator.Predict, byPrice: true})
	}
	if c.settings.Policy == allocator.BestFit {
		if byPrice {
			others = append(others, strategy{policy: allocator.BestFit, byPrice: true})
		}
		if len(s.classes) > 1 {
			others = append(others, strategy{policy: allocator.BestFit, largestFirst: true})
		}
		others = append(others, strategy{policy: allocator.BestFit})
	}
	for _, way := range others {
		if _, err := s.try(ctx, way); err != nil {
			return err
		}
	}
	if err := s.serveScarceFirst(ctx); err != nil {
		return err
	}
	if !c.pricesDiffer() {
		return nil
	}
	return s.repack(ctx)
}

// try makes a draft, and keeps it if it is the best so far.
func (s *comparison) try(ctx context.Context, way strategy) (*draft, error) {
	d, err := s.cluster.draft(ctx, way)
	if err != nil {
		return nil, err
	}
	if s.best == nil {
		s.best = d
	}
	// On a tie the best-fit plan wins, as it makes the best use of devices.
	if order := d.compare(s.best); order < 0 || order == 0 && way.policy == allocator.BestFit {
		s.best = d
	}
	return d, nil
}
