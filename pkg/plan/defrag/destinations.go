package defrag

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// A search tries no more than maxDestinations for a pod, and gives up after maxRefusals GPUs that
// seemed to have room.
const (
	maxDestinations = 8
	maxRefusals     = 32
)

// destinations yields the moves that a pod can make, the most promising first. extra is how many
// moves the search has to spare.
func (s *moveSearch) destinations(ctx context.Context, p *pod, extra int) iter.Seq2[move, error] {
	return func(yield func(move, error) bool) {
		var found []move
		refusals := 0
		for open := range s.openings(p, extra) {
			if len(found) == maxDestinations || refusals == maxRefusals || s.effort >= s.limit {
				return
			}
			// Free GPUs of one node and product are interchangeable, so one of them is enough.
			if slices.ContainsFunc(found, func(m move) bool { return m.opens && len(open) == 1 && alike(m.to.allocations[0].gpu, open[0]) }) {
				continue
			}
			s.effort++
			if !s.admits(p, open[0].node) {
				continue
			}
			m, fits, err := s.try(ctx, p, open)
			switch {
			case err != nil:
				yield(move{}, err)
				return
			case !fits:
				refusals++
			case !slices.ContainsFunc(found, func(other move) bool { return other.to.hash() == m.to.hash() }):
				found = append(found, m)
				if !yield(m, nil) {
					return
				}
			}
		}
	}
}

// alike says whether a GPU is as good as one that was free.
func alike(wasFree, g *gpu) bool {
	return g.free() && g.node == wasFree.node && g.product == wasFree.product
}

// rank says how much a search would rather not use a GPU.
type rank uint64

const (
	// rankStays is for a GPU that cannot be emptied anyway.
	rankStays rank = iota
	rankUsed
	rankFree
	rankEmptied
)

// openings yields the sets of GPUs, each of one node, to which a pod might go.
func (s *moveSearch) openings(p *pod, extra int) iter.Seq[[]*gpu] {
	gpus := s.candidates(p, extra)
	return func(yield func([]*gpu) bool) {
		seen := map[*node]bool{}
		for i, g := range gpus {
			if !yield(gpus[i : i+1]) {
				return
			}
			if len(p.at.allocations) == 1 || seen[g.node] {
				continue
			}
			// Several devices may need several GPUs. Free ones come in only if the others do not do.
			seen[g.node] = true
			all := slices.DeleteFunc(slices.Clone(g.node.gpus), func(other *gpu) bool { return !s.mayUse(p, other.id, extra) })
			used := slices.DeleteFunc(slices.Clone(all), (*gpu).free)
			if len(used) > 1 && !yield(used) || len(all) > max(1, len(used)) && !yield(all) {
				return
			}
		}
	}
}

// mayUse says whether a GPU might take one of a pod's devices without defeating the goal.
func (s *moveSearch) mayUse(p *pod, id, extra int) bool {
	g, v := s.gpus[id], s.vacancies[id]
	for i := range p.at.allocations {
		switch h := &p.at.allocations[i]; {
		case h.gpu == g:
			// On its own GPU only a partition can go elsewhere, but a pod may come back for one of several.
			if h.kind != deviceset.Partitioned && len(p.at.allocations) == 1 {
				continue
			}
		// A share or a partition on a free GPU would lose what the goal gains, unless a later move undoes
		// that.
		case !v.mayTake(h), v.free && extra == 0 && h.kind != deviceset.Whole && !s.trades:
			continue
		case s.want.large > 0 && h.kind == deviceset.Partitioned && g.use.besideLarge < h.memory:
			continue
		}
		return extra > 0 || !s.emptied[g]
	}
	return false
}

// candidates are the GPUs that a pod may use: those of the product that it has first, then by rank, then
// the least room, then the most pods.
func (s *moveSearch) candidates(p *pod, extra int) []*gpu {
	type candidate struct {
		order uint64
		gpu   *gpu
	}
	var all []candidate
	for id, g := range s.gpus {
		if !s.mayUse(p, id, extra) {
			continue
		}
		// The order is packed into one number, so that a large cluster is sorted quickly. From the top: 1
		// bit for the product, 2 for the rank, 25 for MiB of room, 12 for the pods, 24 for the GPU.
		order := uint64(s.rankOf(g))<<61 | uint64(g.use.largest>>20)<<36 | uint64(255-min(len(g.allocations), 255))<<24 | uint64(g.id)
		if g.product != p.at.allocations[0].gpu.product {
			order |= 1 << 63
		}
		all = append(all, candidate{order, g})
	}
	s.effort += 1 + len(s.gpus)/100 + len(all)/5
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.order, b.order) })
	gpus := make([]*gpu, len(all))
	for i, c := range all {
		gpus[i] = c.gpu
	}
	return gpus
}

func (s *moveSearch) rankOf(g *gpu) rank {
	switch {
	case s.emptied[g]:
		return rankEmptied
	case g.free():
		return rankFree
	case g.mayBeFreed():
		return rankUsed
	}
	return rankStays
}
