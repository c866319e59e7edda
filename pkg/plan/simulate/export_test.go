package simulate

import (
	"context"
	"fmt"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Work makes a plan, and returns how often a pod was compared with a target.
func Work(ctx context.Context, in *Input, options Options) (int, error) {
	c, err := newCluster(ctx, in, options)
	if err != nil {
		return 0, err
	}
	if err := c.estimateClasses(ctx); err != nil {
		return 0, err
	}
	winner, err := c.planInOneCloud(ctx)
	if err != nil {
		return 0, err
	}
	_, err = winner.best.finish(ctx)
	return c.work, err
}

// CheckSearch places the pods, and returns an error if the search finds another place for one than
// trying every target does.
func CheckSearch(ctx context.Context, in *Input, policy allocator.Policy, byPrice bool) error {
	c, err := newCluster(ctx, in, Options{Policy: policy})
	if err != nil {
		return err
	}
	if err := c.estimateClasses(ctx); err != nil {
		return err
	}
	c.fewClasses = 1 // Small inputs measure room too.
	p, err := c.newPlanner(policy)
	if err != nil {
		return err
	}
	if byPrice {
		p.waiting = runsOf(c.pending)
	}
	search := func(ctx context.Context, q *currentPod) (*attempt, error) {
		want, err := p.tryEach(ctx, q, p.nodes)
		if want == nil && err == nil {
			want, err = p.tryEach(ctx, q, p.nodeClaims)
		}
		if want == nil && err == nil {
			want, err = p.openNodeClaim(ctx, q)
		}
		if err != nil {
			return nil, err
		}
		got, err := p.anywhere(ctx, q)
		if err == nil && placeName(got) != placeName(want) {
			err = fmt.Errorf("pod %s goes to %s, and not to %s", q.name, placeName(got), placeName(want))
		}
		return got, err
	}
	left, err := p.placeAll(ctx, c.pending, search)
	if err == nil {
		_, err = p.placeAll(ctx, left, search)
	}
	return err
}

func placeName(a *attempt) string {
	if a == nil {
		return "no place"
	}
	return a.target.name
}

func (p *planner) tryEach(ctx context.Context, q *currentPod, targets []*target) (best *attempt, _ error) {
	for _, t := range targets {
		found, err := p.try(ctx, q, t, nil)
		if err != nil || found != nil && p.policy == allocator.Predict {
			return found, err
		}
		if found != nil && (best == nil || p.slack(found).less(p.slack(best))) {
			best = found
		}
	}
	return best, nil
}
