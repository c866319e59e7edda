package pack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/repack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// maxCorrections is how often a group is solved again because pods did not fit as their sizes promised.
const maxCorrections = 8

// group is bins that are repacked together, with their pods by kind.
type group struct {
	bins  []*bin
	kinds []podKind
	pods  [][]*PendingPod
	index map[podKind]int
}

func (g *group) add(b *bin, kinds map[*PendingPod]podKind) {
	g.bins = append(g.bins, b)
	for _, pod := range b.pods {
		kind := kinds[pod]
		if _, known := g.index[kind]; !known {
			g.index[kind], g.kinds, g.pods = len(g.kinds), append(g.kinds, kind), append(g.pods, nil)
		}
		g.pods[g.index[kind]] = append(g.pods[g.index[kind]], pod)
	}
}

// counts is the number of pods of each kind.
func (g *group) counts() (counts []int) {
	for _, pods := range g.pods {
		counts = append(counts, len(pods))
	}
	return counts
}

// countsWith is the same with one more bin, and the new kinds in any order.
func (g *group) countsWith(b *bin, kinds map[*PendingPod]podKind) []int {
	counts, others := g.counts(), map[podKind]int{}
	for _, pod := range b.pods {
		if i, known := g.index[kinds[pod]]; known {
			counts[i]++
		} else {
			others[kinds[pod]]++
		}
	}
	return slices.AppendSeq(counts, maps.Values(others))
}

// cheaperBins returns bins for the pods of a group that cost less than a price, nil if it finds none.
func (r *repacker) cheaperBins(ctx context.Context, g *group, price float64) ([]*bin, error) {
	for _, pods := range g.pods {
		slices.SortFunc(pods, r.compareOrder)
	}
	problem, options := r.problemOf(g, price)
	for range maxCorrections {
		nodes, work := repack.Solve(problem)
		r.work += work
		bins := r.binsOf(g, nodes, options)
		if nodes == nil || priceOfBins(bins) > price-rounding {
			return nil, nil
		}
		if quota := r.exceededBy(bins); quota != "" {
			// The solver knows no pool limits: it has to do without the option that takes most for its price.
			problem.Options[greediest(nodes, options, quota)].Sizes = make([][]float64, len(g.kinds))
			continue
		}
		wrong, err := r.correct(ctx, g, bins, &problem, options)
		if err != nil || !wrong {
			return bins, err
		}
	}
	return nil, nil
}

func (r *repacker) compareOrder(a, b *PendingPod) int {
	return cmp.Compare(r.position[a], r.position[b])
}

// problemOf describes a group by the sizes of its pods. options are what the problem's stand for.
func (r *repacker) problemOf(g *group, price float64) (problem repack.Problem, options []*newnodes.Option) {
	problem = repack.Problem{Pods: g.counts(), Together: func(counts []int) bool { return r.together(g, counts) }}
	type alike struct {
		instanceType *model.InstanceType
		daemons      *newnodes.DaemonPods
		stock        int
		// kinds has a 1 for each kind that may go there.
		kinds string
	}
	seen, stocks, dimensions := map[alike]bool{}, map[string]int{}, map[string]int{}
	for _, o := range snapshot.Sorted(r.Cluster.Options, func(a, b *newnodes.Option) int { return cmp.Compare(a.Cost(), b.Cost()) }) {
		if o.Cost() > price || o.Offering.Unavailable || r.exceededBy([]*bin{{options: []*newnodes.Option{o}}}) != "" {
			continue
		}
		allowed := make([]byte, len(g.kinds))
		for i, kind := range g.kinds {
			if r.allows(kind, o) {
				allowed[i] = 1
			}
		}
		key := alike{o.Type, o.Daemons, repack.Unlimited, string(allowed)}
		if o.Offering.Count != nil {
			reservation := o.Charges[0]
			if _, known := stocks[reservation.Quota]; !known {
				stocks[reservation.Quota] = len(problem.Stocks)
				problem.Stocks = append(problem.Stocks, int(math.Round(reservation.Limit-r.charged[reservation.Quota])))
			}
			key.stock = stocks[reservation.Quota]
		}
		if !slices.Contains(allowed, 1) || seen[key] {
			continue
		}
		option := repack.Option{Price: o.Cost(), Stock: key.stock, Sizes: make([][]float64, len(g.kinds))}
		for i, kind := range g.kinds {
			if allowed[i] == 1 {
				option.Sizes[i] = dense(kind.class.demandOn(o), dimensions)
				r.work += 100 // for the maps of a demand
			}
		}
		seen[key], problem.Options, options = true, append(problem.Options, option), append(options, o)
	}
	r.work += 20 * len(r.Cluster.Options) * len(g.kinds)
	return problem, options
}

// dense lists values by the numbers of their dimensions, and numbers those that are new.
func dense(values map[string]float64, dimensions map[string]int) []float64 {
	for name := range values {
		if _, known := dimensions[name]; !known {
			dimensions[name] = len(dimensions)
		}
	}
	list := make([]float64, len(dimensions))
	for name, value := range values {
		list[dimensions[name]] = value
	}
	return list
}

// allows says whether pods of a kind may get an option.
func (r *repacker) allows(kind podKind, o *newnodes.Option) bool {
	_, fits := kind.class.fractionOf(o)
	return fits && kind.class.exclusion(o) == "" && o.Foreign == "" &&
		o.Pool().Weight == kind.weight && (kind.domain == "" || kind.domain == r.domains[o])
}

// together says whether the ports of pods and the rules between them let them share a node.
func (r *repacker) together(g *group, counts []int) bool {
	var ruled []*topology.Pod
	var load noderesources.Load
	for kind, n := range counts {
		for _, pod := range g.pods[kind][:n] {
			if g.kinds[kind].rules != "" {
				ruled = append(ruled, pod.Topology)
			}
			if noderesources.PortConflict(pod.Load.Ports, load.Ports) != "" {
				return false
			}
			load.Ports = append(load.Ports, pod.Load.Ports...)
		}
	}
	r.work += 50 * len(ruled)
	return len(ruled) < 2 || r.Topology.MayShareHost(ruled)
}

// binsOf deals out the pods of a group to the nodes of a solution.
func (r *repacker) binsOf(g *group, nodes []repack.Node, options []*newnodes.Option) (bins []*bin) {
	rest := slices.Clone(g.pods)
	for _, node := range nodes {
		b, first := &bin{}, options[node.Option]
		for kind, n := range node.Pods {
			b.pods, rest[kind] = append(b.pods, rest[kind][:n]...), rest[kind][n:]
		}
		slices.SortFunc(b.pods, r.compareOrder)
		b.options, b.waste = fallbacksWithin(r.Cluster.Options[first.Index:], first.Cost()), first.Cost()-lowestPrice(b)
		bins = append(bins, b)
	}
	return bins
}

// exceededBy names a quota that has no room for bins, empty if all have.
func (r *repacker) exceededBy(bins []*bin) string {
	r.charge(bins, 1)
	defer r.charge(bins, -1)
	for _, b := range bins {
		for _, c := range b.options[0].Charges {
			if r.charged[c.Quota] > c.Limit+rounding {
				return c.Quota
			}
		}
	}
	return ""
}

// greediest is the option of a solution that takes the most of a quota for its price.
func greediest(nodes []repack.Node, options []*newnodes.Option, quota string) int {
	greed := func(node repack.Node) float64 {
		o := options[node.Option]
		if i := slices.IndexFunc(o.Charges, func(c newnodes.QuotaCharge) bool { return c.Quota == quota }); i >= 0 {
			return o.Charges[i].Takes / (o.Cost() + rounding)
		}
		return 0
	}
	return slices.MaxFunc(nodes, func(a, b repack.Node) int { return cmp.Compare(greed(a), greed(b)) }).Option
}

// correct asks the allocator whether bins hold their pods, and tells the problem of those that do not.
func (r *repacker) correct(ctx context.Context, g *group, bins []*bin, problem *repack.Problem, options []*newnodes.Option) (wrong bool, _ error) {
	for _, b := range bins {
		fitting, err := r.fitting(ctx, b)
		if err != nil {
			return false, err
		}
		if fitting == len(b.pods) {
			continue
		}
		tooMany := make([]int, len(g.kinds))
		for _, pod := range b.pods[:fitting+1] {
			tooMany[g.index[r.kinds[pod]]]++
		}
		for i, o := range options {
			if o.Daemons == b.options[0].Daemons { // and so the same hardware
				problem.Options[i].TooMany = append(problem.Options[i].TooMany, tooMany)
			}
		}
		wrong = true
	}
	return wrong, nil
}

// fitting counts the pods of a bin that get their devices and labels, up to the first that does not.
func (r *repacker) fitting(ctx context.Context, b *bin) (n int, err error) {
	key := fmt.Append(nil, b.options[0].Index)
	for _, pod := range b.pods {
		key = fmt.Append(key, " ", pod.class.Number)
	}
	if n, known := r.checked[string(key)]; known {
		return n, nil
	}
	if err := r.startNext(); err != nil {
		return 0, err
	}
	on := allocator.Target{ID: snapshot.NewNodeHostname, InstanceTypes: []*allocator.InstanceType{&b.options[0].InstanceType}}
	defer r.next.Alloc.Forget(on.ID)
	for _, pod := range b.pods {
		claims, _ := pod.ClaimsOn(nil, r.Cluster.Claims)
		on.Selectors = pod.Selectors
		result, err := r.next.Alloc.Allocate(ctx, on, claims)
		if err != nil {
			return 0, fmt.Errorf("repack pod %s: %w", pod.Name, err)
		}
		if r.work += 2000; len(result.Survivors) == 0 {
			break
		}
		if err := r.next.Alloc.Commit(result); err != nil {
			return 0, fmt.Errorf("repack pod %s: %w", pod.Name, err)
		}
		n++
	}
	r.checked[string(key)] = n
	return n, nil
}
