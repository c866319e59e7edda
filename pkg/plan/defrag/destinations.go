package defrag

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"apportion.dev/apportion/internal/deviceset"
)

// A search tries no more than maxDestinations for a pod, and gives up after maxRefusals GPUs that
// seemed to have room.
const (
	maxDestinations = 8
	maxRefusals     = 32
)

// destinations yields the moves that a pod can make, the most promising first. extra is how many
// moves the search has to spare.
func (s *search) destinations(ctx context.Context, p *pod, extra int) iter.Seq2[move, error] {
	return func(yield func(move, error) bool) {
		var found []move
		refusals := 0
		for open := range s.openings(p, extra) {
			if len(found) == maxDestinations || refusals == maxRefusals || s.effort >= s.limit {
				return
			}
			if slices.ContainsFunc(found, func(m move) bool { return m.opens && len(open) == 1 && alike(m.to.holds[0].gpu, open[0]) }) {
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
func (s *search) openings(p *pod, extra int) iter.Seq[[]*gpu] {
	gpus := s.candidates(p, extra)
	return func(yield func([]*gpu) bool) {
		seen := map[*node]bool{}
		for i, g := range gpus {
			if !yield(gpus[i : i+1]) {
				return
			}
			if len(p.at.holds) == 1 || seen[g.node] {
				continue
			}
			// Several devices may need several GPUs. Free ones come in only if the others do not do.
			seen[g.node] = true
			all := slices.DeleteFunc(slices.Clone(g.node.gpus), func(other *gpu) bool { return !s.mayUse(p, other, extra) })
			used := slices.DeleteFunc(slices.Clone(all), (*gpu).free)
			if len(used) > 1 && !yield(used) || len(all) > max(1, len(used)) && !yield(all) {
				return
			}
		}
	}
}

// mayUse says whether a GPU might take one of a pod's devices without defeating the goal.
func (s *search) mayUse(p *pod, g *gpu, extra int) bool {
	v := s.vacancies[g.id]
	for i := range p.at.holds {
		switch h := &p.at.holds[i]; {
		case h.gpu == g:
			// On its own GPU only a partition can go elsewhere, but a pod may come back for one of several.
			if h.kind != deviceset.Partitioned && len(p.at.holds) == 1 {
				continue
			}
		case !v.mayTake(h), v.free && extra == 0 && h.kind != deviceset.Whole && !s.trades:
			continue
		case s.want.large > 0 && h.kind == deviceset.Partitioned && g.use.besideLarge < h.memory:
			continue
		}
		return extra > 0 || !s.emptied[g]
	}
	return false
}

// candidates are the GPUs that a pod may use, those of the product that it has first, then by rank,
// then the best fit.
func (s *search) candidates(p *pod, extra int) []*gpu {
	type candidate struct {
		order uint64
		gpu   *gpu
	}
	var all []candidate
	for _, g := range s.gpus {
		if !s.mayUse(p, g, extra) {
			continue
		}
		order := uint64(s.rankOf(g))<<61 | uint64(g.use.largest>>20)<<36 | uint64(255-min(len(g.holds), 255))<<24 | uint64(g.id)
		if g.product != p.at.holds[0].gpu.product {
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

func (s *search) rankOf(g *gpu) rank {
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
