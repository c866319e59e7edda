package defrag

import (
	"cmp"
	"context"
	"slices"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// freePartitions makes room for large partitions, where the fewest pods are in the way first.
func (l *layout) freePartitions(ctx context.Context) error {
	type attempt struct {
		area
		pods int
	}
	var attempts []attempt
	for _, g := range l.gpus {
		for _, a := range g.largeAreas() {
			attempts = append(attempts, attempt{a, len(goal{areas: []area{a}}.leaving())})
		}
	}
	slices.SortStableFunc(attempts, func(a, b attempt) int { return cmp.Compare(a.pods, b.pods) })
	for _, a := range attempts {
		g := goal{areas: []area{a.area}, want: l.totals}
		g.want.large++
		pods := g.leaving()
		// Moving a large partition would only take such room elsewhere.
		if len(pods) == 0 || slices.ContainsFunc(pods, func(p *pod) bool { return !p.movable() || p.onlyLarge() }) {
			continue
		}
		if !l.mayGainLarge(a.gpu, pods) {
			continue
		}
		if _, err := l.reach(ctx, g, 0); err != nil {
			return err
		}
	}
	return nil
}

// mayGainLarge is false if a GPU, and those that can take its pods, have too little memory left for one more
// large partition. Moves among them add nothing to that memory, unless a pod also frees a device elsewhere.
func (l *layout) mayGainLarge(from *gpu, pods []*pod) bool {
	if slices.ContainsFunc(pods, func(p *pod) bool { return len(p.at.allocations) > 1 }) {
		return true
	}

	smallest := slices.MinFunc(pods, func(a, b *pod) int { return cmp.Compare(a.memory(), b.memory()) }).memory()
	var spare int64
	for _, g := range l.gpus {
		if g == from || g.use.besideLarge >= smallest {
			spare += g.use.left - int64(g.use.large)*g.smallestLarge()
		}
	}
	return spare >= from.smallestLarge()
}

func (p *pod) onlyLarge() bool {
	return !slices.ContainsFunc(p.at.allocations, func(h allocation) bool { return h.share || !h.gpu.isLarge(h.device) })
}

// largeAreas are the places of large partitions on a GPU that is partitioned, other than all of it.
func (g *gpu) largeAreas() (areas []area) {
	if !g.open || g.use.kind != deviceset.Partitioned {
		return nil
	}
	for _, d := range g.devices {
		if !g.isLarge(d) || g.part(d) == 1 {
			continue
		}
		if a := (area{g, regionOf(d)}); !slices.Contains(areas, a) {
			areas = append(areas, a)
		}
	}
	return areas
}
