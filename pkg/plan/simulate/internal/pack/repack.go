package pack

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/repack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// A draft opens a node claim before it knows which pods will follow, and rules between pods often
// leave it half used. Repacking takes a few node claims at a time and finds the cheapest nodes for
// just their pods, each of which stays in its topology domains. If that saves anything, the pods are
// placed once more, in the same order, on those nodes.

// Repacking ends after so many steps, of which 200 million take about a second.
const baseRepackWork, repackWorkPerPod = 20_000_000, 4000

// bin is a node claim that is yet to be made, or a node that exists.
type bin struct {
	pods []*PendingPod
	// options are nil for a node that exists.
	options []*newnodes.Option
	// was is its target in the draft, nil for a bin that repacking has made.
	was *Target
	// waste is its price less the lowest at which its pods could be had.
	waste float64
}

// podKind is equal for pods that are interchangeable when repacking.
type podKind struct {
	class *podClass
	// rules is equal for pods that rules by host name treat alike, and empty if none concerns them.
	rules string
	// domain is where the pod has to stay, empty if it may move. It stays in pools of the same weight.
	domain string
	weight int32
}

// repacker improves one draft.
type repacker struct {
	*draft
	*effort
	kinds    map[*PendingPod]podKind
	position map[*PendingPod]int
	// domains are those of the options.
	domains map[*newnodes.Option]string
	// charged is how much of each quota the bins take.
	charged map[string]float64
	// next is the planner of the new draft. Before that, its allocator checks bins; checked has the answers.
	next    *Planner
	checked map[string]int
	saved   bool
}

func (d *draft) newRepacker(used *effort) *repacker {
	return &repacker{
		draft: d, effort: used, kinds: map[*PendingPod]podKind{}, position: map[*PendingPod]int{}, domains: map[*newnodes.Option]string{},
		charged: maps.Clone(d.spent), checked: map[string]int{},
	}
}

// repack replaces the best draft with cheaper ones, as far as it finds any.
func (s *comparison) repack(ctx context.Context) error {
	var used effort
	cheaper, err := s.best.repacked(ctx, &used)
	if err != nil {
		return err
	}
	if cheaper != nil && cheaper.compare(s.best) < 0 {
		s.best = cheaper
	}
	for s.cluster.small() {
		if cheaper, err = s.best.withPodMoved(ctx, &used); cheaper == nil || err != nil {
			return err
		}
		s.best = cheaper
	}
	return nil
}

// anyDomain lets bins be repacked together wherever they are.
func anyDomain(_, _ *bin) int { return 0 }

// repacked returns a draft with cheaper node claims for the same pods, nil if it finds none.
func (d *draft) repacked(ctx context.Context, used *effort) (*draft, error) {
	r := d.newRepacker(used)
	fixed, movable := r.bins()
	byDomain := func(a, b *bin) int { return cmp.Compare(r.domains[a.options[0]], r.domains[b.options[0]]) }
	// First within domains, which is all that pods with rules can use; then the most wasteful of all.
	for _, apart := range []func(a, b *bin) int{byDomain, anyDomain} {
		slices.SortStableFunc(movable, func(a, b *bin) int { return cmp.Or(apart(a, b), cmp.Compare(b.waste, a.waste)) })
		var groups []*group
		for len(movable) > 0 {
			g := r.nextGroup(movable, apart)
			groups, movable = append(groups, g), movable[len(g.bins):]
		}
		// If the work runs out, it has gone to the worst.
		for _, g := range snapshot.Sorted(groups, func(a, b *group) int { return cmp.Compare(b.bins[0].waste, a.bins[0].waste) }) {
			bins, err := r.improve(ctx, g)
			if err != nil {
				return nil, err
			}
			movable = append(movable, bins...)
		}
	}
	if !r.saved {
		return nil, nil
	}
	return r.replay(ctx, slices.Concat(fixed, movable))
}

// bins returns the draft's targets as bins, and notes the kinds of the pods that may move.
func (r *repacker) bins() (fixed, movable []*bin) {
	c := r.Cluster
	for i, pod := range r.order {
		r.position[pod] = i
	}
	for _, o := range c.Options {
		for _, key := range c.TopologyKeys {
			r.domains[o] += o.Node.Labels[key] + "/"
		}
	}
	for _, t := range slices.Concat(r.Nodes, r.NodeClaims) {
		b := &bin{options: t.Options, was: t}
		for _, placed := range t.pods {
			b.pods = append(b.pods, placed.pod)
		}
		if t.Node != nil || t.Options[0].Cost() == newnodes.UnknownPrice || slices.ContainsFunc(b.pods, c.tiedToNode) {
			fixed = append(fixed, b)
			continue
		}
		for _, pod := range b.pods {
			role := r.Topology.Role(pod.Topology)
			kind := podKind{class: pod.class, rules: role.OnHosts, weight: t.Options[0].Pool().Weight}
			if role.InDomains != "" || len(c.NetworkDevices.Units) > 0 {
				kind.domain = r.domains[t.Options[0]]
			}
			r.kinds[pod] = kind
		}
		b.waste = t.Options[0].Cost() - lowestPrice(b)
		movable = append(movable, b)
	}
	return fixed, movable
}

// tiedToNode says whether a pod may have to share its node with certain others.
func (c *Cluster) tiedToNode(pod *PendingPod) bool {
	return pod.Topology.AttractedBy(corev1.LabelHostname) || c.sharesClaim(pod)
}

// lowestPrice is a lower bound on what nodes for the pods of some bins cost.
func lowestPrice(bins ...*bin) (price float64) {
	cost := demand.Demand{}
	for _, b := range bins {
		for _, pod := range b.pods {
			cost.Add(pod.class.cost, 1)
		}
	}
	for _, of := range cost {
		price = max(price, of)
	}
	return price
}

// nextGroup returns as many of the first bins as can be repacked together, and at least one.
func (r *repacker) nextGroup(bins []*bin, apart func(a, b *bin) int) *group {
	g := &group{index: map[podKind]int{}}
	for i, b := range bins {
		if i > 0 && (apart(bins[0], b) != 0 || !repack.Exact(g.countsWith(b, r.kinds))) {
			break
		}
		g.add(b, r.kinds)
	}
	return g
}

// improve returns cheaper bins for the pods of a group, or else its own.
func (r *repacker) improve(ctx context.Context, g *group) ([]*bin, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("repack node claims: %w", err)
	}
	price := priceOfBins(g.bins)
	if r.exhausted() || price <= lowestPrice(g.bins...)+rounding {
		return g.bins, nil
	}
	r.charge(g.bins, -1)
	bins, err := r.cheaperBins(ctx, g, price)
	if err != nil {
		return nil, err
	}
	if bins == nil {
		bins = g.bins
	} else {
		r.saved = true
	}
	r.charge(bins, 1)
	return bins, nil
}

func (r *repacker) exhausted() bool {
	return r.work > baseRepackWork+repackWorkPerPod*len(r.Cluster.ToPlace)
}

func priceOfBins(bins []*bin) (price float64) {
	for _, b := range bins {
		price += b.options[0].Cost()
	}
	return price
}

// charge adds what bins take of quotas, times a factor.
func (r *repacker) charge(bins []*bin, times float64) {
	for _, b := range bins {
		for _, c := range b.options[0].Charges {
			r.charged[c.Quota] += times * c.Takes
		}
	}
}

// replay places the pods of the draft again, on their bins. One that does not fit there goes anywhere.
func (r *repacker) replay(ctx context.Context, bins []*bin) (*draft, error) {
	binOf, names := map[*PendingPod]*bin{}, map[*bin]string{}
	for _, b := range bins {
		for _, pod := range b.pods {
			binOf[pod] = b
		}
		if b.options == nil {
			names[b] = b.was.Name
		}
	}
	if err := r.startNext(); err != nil {
		return nil, err
	}
	d := &draft{Planner: r.next}
	r.next = nil
	if _, err := d.placeNominated(ctx); err != nil {
		return nil, err
	}
	left, err := d.placeInRounds(ctx, r.order, func(ctx context.Context, q *CurrentPod) (*Attempt, error) {
		b := binOf[q.PendingPod]
		t := d.byName[names[b]]
		if t == nil {
			t = d.NewNodeClaim(slices.Clone(b.options))
			t.budget = b.options[0].Cost()
		}
		found, err := d.Try(ctx, q, t, nil)
		if found != nil {
			names[b] = t.Name
		}
		return found, err
	})
	if err != nil {
		return nil, err
	}
	return d, d.placeRest(ctx, append(left, r.left...))
}

// startNext makes the planner of the next draft, unless there is one.
func (r *repacker) startNext() (err error) {
	if r.next == nil {
		r.next, err = r.Cluster.newPlanner(r.policy)
	}
	return err
}
