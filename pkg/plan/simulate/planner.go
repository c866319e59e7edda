package simulate

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"math/big"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Make plans where the pending pods go. Its first plan is first fit, in the order of priority, age,
// namespace and name. Where prices differ, and with policy best-fit, it makes others and takes the
// best, which leaves no more pods unplaced than first fit and, for the same pods, costs no more. An
// error means that the input is wrong as a whole, or that the context has ended.
func Make(ctx context.Context, in *Input, options Options) (*Plan, error) {
	s, err := newShared(in, options)
	if err != nil {
		return nil, err
	}
	if err := s.weigh(ctx); err != nil {
		return nil, err
	}
	best, err := s.plan(ctx, strategy{policy: allocator.Predict})
	if err != nil {
		return nil, err
	}
	firstFit := best.Totals.Price
	var others []strategy
	if best.Totals.NodeClaims > 0 && s.pricesDiffer() {
		others = append(others, strategy{policy: allocator.Predict, byPrice: true})
		if s.settings.Policy == allocator.BestFit {
			others = append(others, strategy{policy: allocator.BestFit, byPrice: true})
		}
	}
	if s.settings.Policy == allocator.BestFit {
		others = append(others, strategy{policy: allocator.BestFit, largestFirst: true}, strategy{policy: allocator.BestFit})
	}
	for _, way := range others {
		other, err := s.plan(ctx, way)
		if err != nil {
			return nil, err
		}
		// On a tie the best-fit plan wins, as it makes the best use of devices.
		if order := comparePlans(other, best); order < 0 || order == 0 && way.policy == allocator.BestFit {
			best = other
		}
	}
	best.Policy, best.Totals.FirstFitPrice = s.settings.Policy, firstFit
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

// planner makes one plan.
type planner struct {
	shared   *shared
	policy   allocator.Policy
	alloc    *allocator.Allocator
	topology *topology.Cluster
	// nodeClaims are those that were opened, in order.
	nodes, nodeClaims []*target
	byName            map[string]*target
	// hopeless has a bit for each target on which pods of a kind did not fit.
	hopeless map[*kind]*big.Int
	// spent is how much of each quota node claims take, and users is how many pods each claim gained.
	spent map[string]float64
	users map[types.NamespacedName]int
	// waiting are the pods still to come, if node claims get budgets.
	waiting   []run
	notPlaced []*podState
	removals  []Removal
}

// newPlanner starts a plan in which nothing is placed.
func (s *shared) newPlanner(policy allocator.Policy) (_ *planner, err error) {
	p := &planner{
		shared: s, policy: policy, topology: topology.New(s.in.Namespaces),
		byName: map[string]*target{}, hopeless: map[*kind]*big.Int{}, spent: map[string]float64{}, users: map[types.NamespacedName]int{},
	}
	if s.empty != nil && s.empty.policy == policy {
		p.alloc = s.empty.alloc.Fork()
	} else if p.alloc, err = allocator.New(allocator.Options{
		Slices: s.slices, Uninitialized: s.starting, Classes: s.in.Classes, Allocated: allocator.Allocated(s.in.Claims, s.departing),
		Departing: s.departing, Policy: policy, Budget: s.settings.Budget, Cache: s.settings.Cache,
	}); err != nil {
		return nil, fmt.Errorf("read the cluster's devices: %w", err)
	}
	for _, pod := range s.pending {
		if pod.problem == "" {
			p.topology.Expect(pod.topology)
		}
	}
	for _, node := range s.nodes {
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

func (s *shared) plan(ctx context.Context, way strategy) (*Plan, error) {
	p, err := s.newPlanner(way.policy)
	if err != nil {
		return nil, err
	}
	pods, err := p.placeNominated(ctx)
	if err != nil {
		return nil, err
	}
	if way.largestFirst {
		sortBy(pods, func(k *kind) float64 { return k.size })
	}
	if way.byPrice {
		// On nodes that exist the order is kube-scheduler's, whatever pods cost.
		if pods, err = p.placeAll(ctx, pods, p.onNode); err != nil {
			return nil, err
		}
		sortBy(pods, func(k *kind) float64 { return k.value })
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
	if s.settings.Consolidate != nil {
		if err := p.consolidate(ctx); err != nil {
			return nil, err
		}
	}
	return p.finish(ctx)
}

// placeNominated places pods on the nodes that wait for them, and returns all others.
func (p *planner) placeNominated(ctx context.Context) (others []*podState, err error) {
	order := map[types.UID]int{}
	for i, n := range p.shared.in.Nominations {
		if p.byName[n.Node] != nil {
			order[n.Pod] = i
		}
	}
	var pods []*podState
	for _, pod := range p.shared.pending {
		if _, nominated := order[pod.pod.UID]; nominated {
			pods = append(pods, pod)
		} else {
			others = append(others, pod)
		}
	}
	slices.SortFunc(pods, func(a, b *podState) int { return cmp.Compare(order[a.pod.UID], order[b.pod.UID]) })
	p.notPlaced, err = p.placeAll(ctx, pods, func(ctx context.Context, q *question) (*attempt, error) {
		q.filter = nil // The filter held in the plan that nominated them, whose order across nodes differed.
		return p.try(ctx, q, p.byName[p.shared.in.Nominations[order[q.pod.UID]].Node], nil)
	})
	return others, err
}

// placeAll puts pods where a search finds room, and returns those that are left.
func (p *planner) placeAll(ctx context.Context, pods []*podState, search func(context.Context, *question) (*attempt, error)) (left []*podState, err error) {
	for _, pod := range pods {
		var found *attempt
		if p.problem(pod) == "" {
			if found, err = search(ctx, p.question(pod)); err != nil {
				return nil, err
			}
		}
		if found == nil {
			left = append(left, pod)
		} else if err := p.take(found); err != nil {
			return nil, err
		}
		p.waiting = advance(p.waiting)
	}
	return left, nil
}

// problem says why a pod cannot go anywhere, empty if it may.
func (p *planner) problem(pod *podState) string {
	for _, claim := range pod.claims {
		if users := len(claim.Status.ReservedFor) + p.users[nameOf(claim)]; users >= resourceapi.ResourceClaimReservedForMaxSize && newUser(pod.pod, claim) {
			return fmt.Sprintf("ResourceClaim %s is reserved for %d pods already, which is the maximum", claim.Name, users)
		}
	}
	return cmp.Or(pod.problem, pod.kind.problem)
}

// question is a pod at the moment when it is placed.
type question struct {
	*podState
	filter topology.Filter
}

func (p *planner) question(pod *podState) *question {
	var possible []*corev1.Node
	if len(pod.pod.Spec.TopologySpreadConstraints) > 0 {
		for _, o := range pod.kind.options {
			if p.unavailable(&target{}, o) == "" {
				possible = append(possible, o.node)
			}
		}
	}
	return &question{pod, p.topology.Filter(pod.topology, possible)}
}

func (p *planner) onNode(ctx context.Context, q *question) (*attempt, error) {
	return p.find(ctx, q, p.nodes)
}

// anywhere looks at nodes, then at node claims, and then opens one.
func (p *planner) anywhere(ctx context.Context, q *question) (*attempt, error) {
	for _, targets := range [][]*target{p.nodes, p.nodeClaims} {
		if found, err := p.find(ctx, q, targets); found != nil || err != nil {
			return found, err
		}
	}
	t := p.newNodeClaim(q.kind.options)
	open, _ := p.open(q, t, nil)
	for len(open) > 0 {
		t.options, t.budget = p.shortlist(open)
		if found, err := p.try(ctx, q, t, nil); found != nil || err != nil {
			return found, err
		}
		// The options just tried reach no more of the devices that nodes share.
		open = slices.DeleteFunc(open, func(o *option) bool { return o.price() <= t.budget && slices.Contains(t.options, o) })
	}
	return nil, nil
}

// find returns the first target on which a pod fits or, with best fit, the one with the least left over.
//
// A target only gets fuller, so it is not asked twice for pods of one kind, unless the answer
// depended on where other pods are.
func (p *planner) find(ctx context.Context, q *question, targets []*target) (best *attempt, _ error) {
	if p.hopeless[q.kind] == nil {
		p.hopeless[q.kind] = new(big.Int)
	}
	hopeless := p.hopeless[q.kind]
	var least slack
	for _, t := range targets {
		if hopeless.Bit(t.index) == 1 || t.host.Gone {
			continue
		}
		some, all := q.admitted(t)
		if !some {
			continue
		}
		found, err := p.try(ctx, q, t, nil)
		switch {
		case err != nil || found != nil && p.policy == allocator.Predict:
			return found, err
		case found != nil:
			if s := p.slack(found); best == nil || s.less(least) {
				best, least = found, s
			}
		case all:
			hopeless.SetBit(hopeless, t.index, 1)
		}
	}
	return best, nil
}

// admitted says whether the placement of other pods allows some, or all, of what a target may become.
func (q *question) admitted(t *target) (some, all bool) {
	switch {
	case len(q.filter) == 0:
		return true, true
	case t.node != nil:
		all = q.filter.Refusal(t.node.Labels, "") == ""
		return all, all
	case t.pinned:
		all = q.filter.Refusal(t.host.Node.Labels, t.name) == ""
		return all, all
	}
	return true, !slices.ContainsFunc(t.options, func(o *option) bool { return q.filter.Refusal(o.node.Labels, t.name) != "" })
}

// newNodeClaim returns a node claim that is not part of the plan yet.
func (p *planner) newNodeClaim(options []*option) *target {
	for i := len(p.nodeClaims) + 1; ; i++ {
		if name := fmt.Sprintf("new-%d", i); p.byName[name] == nil {
			return &target{index: len(p.byName), name: name, options: options, budget: unknownPrice}
		}
	}
}
