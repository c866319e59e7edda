package defrag

import (
	"cmp"
	"context"
	"iter"
	"slices"
)

// Up to maxTraded of the first tradeCandidates GPUs are emptied together, at the cost of free ones.
const (
	maxTraded       = 3
	tradeCandidates = 12
)

// mayBeFreed says whether the GPU would be free if some pods moved that may.
func (g *gpu) mayBeFreed() bool {
	return g.whole && g.partlyUsed() && !slices.ContainsFunc(g.allocations, func(h allocation) bool { return !h.pod.movable() })
}

// cheapestFirst are the GPUs that may be freed, by their pods, then by what these hold.
func (l *layout) cheapestFirst() []*gpu {
	gpus := slices.DeleteFunc(slices.Clone(l.gpus), func(g *gpu) bool { return !g.mayBeFreed() })
	l.effort += len(l.gpus) / 2
	slices.SortStableFunc(gpus, func(a, b *gpu) int {
		return cmp.Or(cmp.Compare(len(a.allocations), len(b.allocations)), cmp.Compare(b.use.left, a.use.left))
	})
	return gpus
}

// freeGPUs empties one GPU after another. It turns to dearer ways only when the cheaper ones are used up.
func (l *layout) freeGPUs(ctx context.Context) error {
	if _, err := l.emptyEach(ctx, 0); err != nil {
		return err
	}
	return l.within(extraEffort, func() error {
		for extra := 0; extra <= maxExtraMoves && !l.exhausted(); extra++ {
			gained, err := l.emptyEach(ctx, extra)
			if err == nil && !gained && extra < maxExtraMoves-1 {
				gained, err = l.trade(ctx, extra)
			}
			if err != nil {
				return err
			}
			if gained {
				extra = -1
			}
		}
		return nil
	})
}

// emptyEach tries each GPU once. One that has got more pods by its turn waits for the others.
func (l *layout) emptyEach(ctx context.Context, extra int) (gained bool, _ error) {
	queue, start := l.cheapestFirst(), l.totals.free
	pods := map[*gpu]int{}
	for _, g := range queue {
		pods[g] = len(g.allocations)
	}
	for i := 0; i < len(queue) && !l.exhausted(); i++ {
		g := queue[i]
		if !g.mayBeFreed() {
			continue
		}
		if len(g.allocations) > pods[g] {
			queue, pods[g] = append(queue, g), len(g.allocations)
			continue
		}
		if _, err := l.reach(ctx, l.wholeGoal([]*gpu{g}, 1), extra); err != nil {
			return false, err
		}
	}
	return l.totals.free > start, nil
}

// trade gains one GPU by emptying several into free ones.
func (l *layout) trade(ctx context.Context, extra int) (bool, error) {
	gpus := l.cheapestFirst()
	for size := 2; size <= min(maxTraded, l.totals.free+1); size++ {
		for set := range subsets(gpus[:min(len(gpus), tradeCandidates)], size) {
			if found, err := l.reach(ctx, l.wholeGoal(set, 1), extra); found || err != nil {
				return found, err
			}
		}
	}
	return false, nil
}

// subsets yields all choices of so many GPUs, those from the beginning of the list first.
func subsets(gpus []*gpu, size int) iter.Seq[[]*gpu] {
	return func(yield func([]*gpu) bool) {
		if size == 0 {
			yield(nil)
			return
		}
		for last := size - 1; last < len(gpus); last++ {
			for set := range subsets(gpus[:last], size-1) {
				if !yield(append(set, gpus[last])) {
					return
				}
			}
		}
	}
}
