package pack

import (
	"cmp"
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Planner makes one plan.
type Planner struct {
	*snapshot.State
	Cluster *Cluster
	policy  allocator.Policy
	// NodeClaims are those that were opened, in order.
	Nodes, NodeClaims []*Target
	byName            map[string]*Target
	// indexOfNodes is nil until nodeIndex is called.
	indexOfNodes, indexOfClaims *targetIndex
	// comparisons is how many more places best fit may compare freely.
	comparisons int
	// spent is how much of each quota node claims take.
	spent map[string]float64
	// waiting are the pods still to come, if node claims get budgets.
	waiting   []podRun
	NotPlaced []*PendingPod
	removals  []model.Removal
	// withoutDevices is [model.Plan.WithoutDevices].
	withoutDevices []string
	// firstFitPrice is that of the first draft, nil if it is unknown. Only the best draft has it.
	firstFitPrice *float64
}

// newPlanner starts a plan in which nothing is placed.
func (c *Cluster) newPlanner(policy allocator.Policy) (*Planner, error) {
	if c.Empty.policy == policy {
		return c.plannerWith(policy, c.Empty.Alloc.Fork()), nil
	}
	alloc, err := c.NewAllocator(policy, c.Input.Claims)
	if err != nil {
		return nil, err
	}
	return c.plannerWith(policy, alloc), nil
}

func (c *Cluster) plannerWith(policy allocator.Policy, alloc *allocator.Allocator) *Planner {
	p := &Planner{
		State: c.NewState(alloc), Cluster: c, policy: policy, byName: map[string]*Target{}, spent: map[string]float64{},
		indexOfClaims: newTargetIndex(&sieve.Labels{}), comparisons: firstComparisons,
	}
	p.indexOfClaims.planned = true
	for i, node := range c.Nodes {
		t := &Target{NodeInfo: *node, Host: p.Hosts[i]}
		p.Nodes, p.byName[t.Name] = append(p.Nodes, t), t
	}
	return p
}

// placeNominated places pods on the nodes that wait for them, and returns all others.
func (p *Planner) placeNominated(ctx context.Context) (others []*PendingPod, err error) {
	order := map[types.UID]int{}
	for i, n := range p.Cluster.Input.Nominations {
		if p.byName[n.Node] != nil {
			order[n.Pod] = i
		}
	}
	var pods []*PendingPod
	for _, pod := range p.Cluster.ToPlace {
		if _, nominated := order[pod.Pod.UID]; nominated {
			pods = append(pods, pod)
		} else {
			others = append(others, pod)
		}
	}
	slices.SortFunc(pods, func(a, b *PendingPod) int { return cmp.Compare(order[a.Pod.UID], order[b.Pod.UID]) })
	p.NotPlaced, err = p.placeAll(ctx, pods, func(ctx context.Context, q *CurrentPod) (*Attempt, error) {
		q.Filter = topology.Filter{} // The filter held in the plan that nominated them, whose order across nodes differed.
		return p.Try(ctx, q, p.byName[p.Cluster.Input.Nominations[order[q.Pod.UID]].Node], nil)
	})
	return others, err
}

// placeAll puts pods where a search finds room, and returns those that are left.
func (p *Planner) placeAll(ctx context.Context, pods []*PendingPod, search func(context.Context, *CurrentPod) (*Attempt, error)) (left []*PendingPod, err error) {
	for i, pod := range pods {
		p.Cluster.Report(model.StagePlacing, i, len(pods))
		found, err := p.placeOf(ctx, pod, search)
		if err != nil {
			return nil, err
		}
		if found == nil {
			left = append(left, pod)
		} else if err := p.commit(found); err != nil {
			return nil, err
		}
		p.waiting = advance(p.waiting)
	}
	return left, nil
}

// placeOf runs a search within the pod's time.
func (p *Planner) placeOf(ctx context.Context, pod *PendingPod, search searchFunc) (found *Attempt, _ error) {
	if p.Problem(pod.PodInfo) != "" {
		return nil, nil
	}
	err := p.Cluster.Limited(ctx, pod.PodInfo, func(ctx context.Context) (err error) {
		found, err = search(ctx, p.Current(pod))
		return err
	})
	return found, err
}
