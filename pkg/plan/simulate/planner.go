package simulate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// planner makes one plan.
type planner struct {
	cluster  *cluster
	policy   allocator.Policy
	alloc    *allocator.Allocator
	topology *topology.Cluster
	// nodeClaims are those that were opened, in order.
	nodes, nodeClaims []*target
	byName            map[string]*target
	// indexOfNodes is nil until nodeIndex is called.
	indexOfNodes, indexOfClaims *targetIndex
	// comparisons is how many more places best fit may compare freely.
	comparisons int
	// read are the nodes whose devices were read off the clock, by their index.
	read sieve.Set
	// spent is how much of each quota node claims take, and users is how many pods each claim gained.
	spent map[string]float64
	users map[types.NamespacedName]int
	// waiting are the pods still to come, if node claims get budgets.
	waiting   []podRun
	notPlaced []*podState
	removals  []Removal
}

// newPlanner starts a plan in which nothing is placed.
func (c *cluster) newPlanner(policy allocator.Policy) (_ *planner, err error) {
	p := &planner{
		cluster: c, policy: policy, topology: topology.New(c.in.Namespaces),
		byName: map[string]*target{}, spent: map[string]float64{}, users: map[types.NamespacedName]int{},
		indexOfClaims: newTargetIndex(), comparisons: firstComparisons,
	}
	p.indexOfClaims.planned = true
	switch {
	case c.empty != nil && c.empty.policy == policy:
		p.alloc = c.empty.alloc.Fork()
	case c.settings.forTrial:
		p.alloc, err = c.newAllocator(policy, nil)
	default:
		p.alloc, err = c.newAllocator(policy, c.in.Claims)
	}
	if err != nil {
		return nil, err
	}
	for _, pod := range c.pending {
		if pod.problem == "" {
			p.topology.Expect(pod.topology)
		}
	}
	for _, node := range c.nodes {
		t := new(*node)
		t.host = &topology.Host{Node: t.node}
		p.topology.AddHost(t.host)
		for _, pod := range t.running {
			p.topology.Place(pod, t.host)
		}
		p.nodes, p.byName[t.name] = append(p.nodes, t), t
	}
	return p, nil
}

// newAllocator returns an allocator for the cluster's devices, with what some claims hold and nothing
// committed.
func (c *cluster) newAllocator(policy allocator.Policy, claims []*resourceapi.ResourceClaim) (*allocator.Allocator, error) {
	alloc, err := allocator.New(allocator.Options{
		Slices: c.slices, Uninitialized: c.starting, Classes: c.in.Classes, Allocated: allocator.Allocated(claims, c.departing),
		Departing: c.departing, Rules: c.rules, Policy: policy, Budget: c.settings.Budget, Cache: c.settings.Cache,
	})
	if err != nil {
		return nil, fmt.Errorf("read the cluster's devices: %w", err)
	}
	return alloc, nil
}

// placeNominated places pods on the nodes that wait for them, and returns all others.
func (p *planner) placeNominated(ctx context.Context) (others []*podState, err error) {
	order := map[types.UID]int{}
	for i, n := range p.cluster.in.Nominations {
		if p.byName[n.Node] != nil {
			order[n.Pod] = i
		}
	}
	var pods []*podState
	for _, pod := range p.cluster.pending {
		if _, nominated := order[pod.pod.UID]; nominated {
			pods = append(pods, pod)
		} else {
			others = append(others, pod)
		}
	}
	slices.SortFunc(pods, func(a, b *podState) int { return cmp.Compare(order[a.pod.UID], order[b.pod.UID]) })
	p.notPlaced, err = p.placeAll(ctx, pods, func(ctx context.Context, q *currentPod) (*attempt, error) {
		q.filter = topology.Filter{} // The filter held in the plan that nominated them, whose order across nodes differed.
		return p.try(ctx, q, p.byName[p.cluster.in.Nominations[order[q.pod.UID]].Node], nil)
	})
	return others, err
}

// placeAll puts pods where a search finds room, and returns those that are left.
func (p *planner) placeAll(ctx context.Context, pods []*podState, search func(context.Context, *currentPod) (*attempt, error)) (left []*podState, err error) {
	for i, pod := range pods {
		p.cluster.report(StagePlacing, i, len(pods))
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
func (p *planner) placeOf(ctx context.Context, pod *podState, search searchFunc) (found *attempt, _ error) {
	if p.problem(pod) != "" {
		return nil, nil
	}
	err := p.cluster.limited(ctx, pod, func(ctx context.Context) (err error) {
		found, err = search(ctx, p.current(pod))
		return err
	})
	return found, err
}

// problem says why a pod cannot go anywhere, empty if it may.
func (p *planner) problem(pod *podState) string {
	for _, claim := range pod.claims {
		if users := len(claim.Status.ReservedFor) + p.users[podclaims.NameOf(claim)]; users >= resourceapi.ResourceClaimReservedForMaxSize && newUser(pod.pod, claim) {
			return fmt.Sprintf("ResourceClaim %s is reserved for %d pods already, which is the maximum", claim.Name, users)
		}
	}
	return cmp.Or(pod.problem, pod.class.problem, pod.class.timedOut)
}
