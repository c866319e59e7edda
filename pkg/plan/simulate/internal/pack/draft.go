package pack

import (
	"cmp"
	"context"
	"math"
	"slices"

	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// strategy is a way to make a draft.
type strategy struct {
	policy       allocator.Policy
	largestFirst bool
	// byPrice gives each node claim a budget, and gives new nodes to the costliest pods first.
	byPrice bool
	// scarcity, unless nil, puts the pods first that have the fewest places to go.
	scarcity *scarcity
}

// draft is a plan whose pods are placed, but which is neither settled nor explained.
type draft struct {
	*Planner
	// order has the pods as they were placed, without the nominated ones. left are those of the
	// others that have no place.
	order, left []*PendingPod
	// missed are the priorities of all pods without a place, the highest first.
	missed []int32
	// price is the sum of the node claims' known prices, and unpriced counts the others.
	price    float64
	unpriced int
}

// searchFunc finds a place for a pod, or nil.
type searchFunc = func(context.Context, *CurrentPod) (*Attempt, error)

// draft places all pending pods.
func (c *Cluster) draft(ctx context.Context, way strategy) (*draft, error) {
	p, err := c.newPlanner(way.policy)
	if err != nil {
		return nil, err
	}
	if way.scarcity != nil {
		way.scarcity.orderNodes(p.Nodes)
	}
	d := &draft{Planner: p}
	pods, err := p.placeNominated(ctx)
	if err != nil {
		return nil, err
	}
	if way.largestFirst {
		sortBy(pods, func(k *podClass) float64 { return k.size })
	}
	if way.byPrice || way.scarcity != nil {
		// With policy predict, the order on nodes that exist is kube-scheduler's, whatever pods cost or need.
		if way.scarcity != nil && c.Settings.Policy == allocator.BestFit {
			way.scarcity.sortForNodes(pods)
		}
		if pods, err = d.place(ctx, pods, p.onNode); err != nil {
			return nil, err
		}
		if way.scarcity != nil {
			way.scarcity.sortForNodeClaims(pods)
		} else {
			sortBy(pods, func(k *podClass) float64 { return k.value })
		}
	}
	if way.byPrice {
		p.waiting = runsOf(pods)
	}
	return d, d.placeRest(ctx, pods)
}

// place is placeAll, and notes the order.
func (d *draft) place(ctx context.Context, pods []*PendingPod, search searchFunc) (left []*PendingPod, err error) {
	left, err = d.placeAll(ctx, pods, search)
	rest := left // in the same order
	for _, pod := range pods {
		if len(rest) > 0 && rest[0] == pod {
			rest = rest[1:]
		} else {
			d.order = append(d.order, pod)
		}
	}
	return left, err
}

// placeInRounds tries the pods that are left again, as a rule may wait for a pod that comes later.
func (d *draft) placeInRounds(ctx context.Context, pods []*PendingPod, search searchFunc) (left []*PendingPod, err error) {
	for before := math.MaxInt; len(pods) < before; {
		before = len(pods)
		if pods, err = d.place(ctx, pods, search); err != nil {
			return nil, err
		}
	}
	return pods, nil
}

// placeRest places the last pods anywhere, and sums up the draft.
func (d *draft) placeRest(ctx context.Context, pods []*PendingPod) (err error) {
	if pods, err = d.placeInRounds(ctx, pods, d.anywhere); err != nil {
		return err
	}
	d.left, d.NotPlaced = pods, append(d.NotPlaced, pods...)
	for _, pod := range d.NotPlaced {
		d.missed = append(d.missed, corehelpers.PodPriority(pod.Pod))
	}
	slices.SortFunc(d.missed, func(a, b int32) int { return cmp.Compare(b, a) })
	for _, t := range d.NodeClaims {
		if price := t.Options[0].Cost(); price == newnodes.UnknownPrice {
			d.unpriced++
		} else {
			d.price += price
		}
	}
	d.price = decimal(d.price)
	return nil
}

// compare puts the better draft first: by the pods that it leaves unplaced, highest priority
// first, then by its nodes of unknown price, by price, and by number of nodes.
func (d *draft) compare(other *draft) int {
	return cmp.Or(
		slices.Compare(d.missed, other.missed), cmp.Compare(d.unpriced, other.unpriced),
		cmp.Compare(d.price, other.price), cmp.Compare(len(d.NodeClaims), len(other.NodeClaims)),
	)
}
