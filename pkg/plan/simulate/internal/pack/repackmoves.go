package pack

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Spread leaves some choice of domains: which zones get a pod more than the others, for example.
// For a small input, single pods are moved to other domains for as long as that saves anything.
// TestPlansAreNearTheOptimum fails without these moves, because too many plans cost more than they need to.

// maxMoves is how many drafts are made to see whether the rules allow a move.
const maxMoves = 24

// effort is what repacking has used up of its limits.
type effort struct{ work, moves int }

// withPodMoved returns a cheaper draft in which one pod is in other domains, nil if it finds none.
func (d *draft) withPodMoved(ctx context.Context, used *effort) (*draft, error) {
	r := d.newRepacker(used)
	fixed, movable := r.bins()
	slices.SortStableFunc(movable, func(a, b *bin) int { return cmp.Compare(b.waste, a.waste) })
	type alike struct {
		podKind
		role topology.Role
	}
	tried := map[alike]bool{}
	for _, from := range movable {
		for _, pod := range from.pods {
			kind := alike{r.kinds[pod], r.Topology.Role(pod.Topology)}
			if kind.domain == "" || tried[kind] {
				continue
			}
			tried[kind] = true
			for _, domain := range r.otherDomains(pod, from) {
				if used.moves >= maxMoves || r.exhausted() {
					return nil, nil
				}
				moved, err := r.move(ctx, pod, from, domain, fixed, movable)
				if err != nil || moved != nil && moved.compare(d) < 0 {
					return moved, err
				}
			}
		}
	}
	return nil, nil
}

// otherDomains returns those in which a pod could get a node if it were the last to be placed.
func (r *repacker) otherDomains(pod *PendingPod, from *bin) (domains []string) {
	r.Topology.Remove(pod.Topology, from.was.Host)
	defer r.Topology.Place(pod.Topology, from.was.Host)
	filter := r.Current(pod).Filter
	for _, o := range pod.class.options {
		if domain := r.domains[o]; domain != r.kinds[pod].domain && !slices.Contains(domains, domain) && filter.Allows(o.Node.Labels, snapshot.NewNodeHostname) {
			domains = append(domains, domain)
		}
	}
	return domains
}

// move repacks the bins of two domains with a pod in the other one. It returns nil if that saves nothing.
func (r *repacker) move(ctx context.Context, pod *PendingPod, from *bin, domain string, fixed, movable []*bin) (*draft, error) {
	kind, charged := r.kinds[pod], maps.Clone(r.charged)
	defer func() { r.kinds[pod], r.charged, r.saved = kind, charged, false }()
	moved := kind
	moved.domain = domain
	r.kinds[pod] = moved
	near, far := []*bin{from}, slices.Clone(fixed)
	for _, b := range movable {
		switch in := r.domains[b.options[0]]; {
		case b == from:
		case in == domain || in == kind.domain:
			near = append(near, b)
		default:
			far = append(far, b)
		}
	}
	g := r.nextGroup(near, anyDomain)
	bins, err := r.improve(ctx, g)
	if err != nil || !r.saved {
		return nil, err
	}
	r.moves++
	return r.replay(ctx, slices.Concat(far, bins, near[len(g.bins):]))
}
