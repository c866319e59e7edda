package pack

import (
	"context"
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Best places the pods in several ways, and returns the best.
func (c *Cluster) Best(ctx context.Context) (*Planner, error) {
	if err := c.estimateClasses(ctx); err != nil {
		return nil, err
	}
	if c.Settings.OnlyForDevices {
		c.keepOffNewNodes()
	}
	winner, err := c.planInOneCloud(ctx)
	if err != nil {
		return nil, err
	}
	p := winner.best.Planner
	p.firstFitPrice = winner.firstFitPrice
	p.setAside()
	if c.Settings.Consolidate != nil {
		return p, p.consolidate(ctx)
	}
	return p, nil
}

// small says whether a plan is so quick that many can be made.
func (c *Cluster) small() bool {
	return len(c.ToPlace) <= 200 && len(c.Input.Pods)+len(c.Nodes) <= 5000
}

// planInOneCloud plans in the cloud that suits the pods best. An estimate of the price assumes full
// nodes, so for a small input it plans in each cloud that differs in nothing else.
func (c *Cluster) planInOneCloud(ctx context.Context) (winner *comparison, _ error) {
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
	cluster *Cluster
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
	if first.unpriced == 0 && len(first.NodeClaims) > 0 && !first.NodeClaims[0].Options[0].IsEstimate() {
		s.firstFitPrice = new(first.price)
	}
	byPrice := len(first.NodeClaims) > 0 && c.pricesDiffer()
	var others []strategy
	if byPrice {
		others = append(others, strategy{policy: allocator.Predict, byPrice: true})
	}
	if c.Settings.Policy == allocator.BestFit {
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
