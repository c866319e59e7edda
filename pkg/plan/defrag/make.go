package defrag

import (
	"context"
	"slices"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Make plans the moves that free the most GPUs, and then the most large partitions. An error means that
// the input is wrong as a whole, or that the context has ended.
func Make(ctx context.Context, in *simulate.Input, options Options) (*Plan, error) {
	l, err := newLayout(ctx, in, options)
	if err != nil {
		return nil, err
	}
	if err := l.freeGPUs(ctx); err != nil {
		return nil, err
	}
	if err := l.improve(ctx); err != nil {
		return nil, err
	}
	l.forWhole = len(l.path)
	if !options.WholeOnly {
		if err := l.freePartitions(ctx); err != nil {
			return nil, err
		}
	}
	plan := &Plan{After: l.totals.public(), Steps: []Step{}, Incomplete: l.exhausted()}
	if plan.Blocked, err = l.blocked(ctx); err != nil {
		return nil, err
	}
	path := slices.Clone(l.path)
	l.backTo(0)
	plan.Before = l.totals.public()
	for len(path) > 0 {
		step := l.takeStep(path)
		plan.Steps, path = append(plan.Steps, step), path[len(step.Moves):]
	}
	return plan, nil
}

// takeStep makes the first moves of a path, up to where they have gained something.
func (l *layout) takeStep(path []move) Step {
	start, watch := l.totals, stepWatch{}
	for _, m := range path {
		watch.push(l, m)
		if l.totals.freeMemory < start.freeMemory {
			continue
		}
		if l.totals.free > start.free || len(l.path) > l.forWhole && l.totals.free == start.free && l.totals.large > start.large {
			break
		}
	}
	step := watch.step()
	if l.totals.free > start.free { // Room for partitions is only a side effect, which later steps may use.
		step.Gains = slices.DeleteFunc(step.Gains, func(g Gain) bool { return g.Profile != "" })
	}
	return step
}

// stepWatch notes how the GPUs were before the moves of a step.
type stepWatch struct {
	moves []Move
	gpus  []gpuBefore
}

type gpuBefore struct {
	*gpu
	wasFree  bool
	hadLarge int
}

func (w *stepWatch) push(l *layout, m move) {
	for _, g := range slices.Concat(m.from.gpus(), m.to.gpus()) {
		if !slices.ContainsFunc(w.gpus, func(b gpuBefore) bool { return b.gpu == g }) {
			w.gpus = append(w.gpus, gpuBefore{g, g.free(), g.use.large})
		}
	}
	w.moves = append(w.moves, m.public())
	l.push(m)
}

func (w *stepWatch) step() Step {
	step := Step{Gains: []Gain{}, Moves: w.moves}
	for _, g := range w.gpus {
		switch {
		case g.wasFree && !g.free():
			step.Uses = append(step.Uses, g.GPU)
		case !g.wasFree && g.free():
			step.Gains = append(step.Gains, Gain{GPU: g.GPU, Product: g.product})
		case g.use.large > g.hadLarge:
			step.Gains = append(step.Gains, Gain{GPU: g.GPU, Product: g.product, Profile: g.use.profile})
		}
	}
	return step
}

// blocked says what keeps each GPU partly used.
func (l *layout) blocked(ctx context.Context) (all []Blocked, err error) {
	for _, g := range l.gpus {
		if !g.whole || !g.partlyUsed() {
			continue
		}

		b := l.whatBlocks(g)
		if b.Obstacle.Kind == ObstacleNoRoom && b.Pod == "" {
			if b.Pod, err = l.keptApart(ctx, g); err != nil {
				return nil, err
			}
			if b.Pod != "" {
				b.Obstacle.Kind = ObstacleSpreads
			}
		}
		all = append(all, b)
	}
	return all, nil
}

// keptApart names a pod of a GPU that could move if it were allowed to join a pod that spreads.
func (l *layout) keptApart(ctx context.Context, from *gpu) (string, error) {
	tried := 0
	for _, h := range from.allocations {
		if !h.spreads() || !h.pod.movable() {
			continue
		}
		for _, g := range l.gpus {
			if g == from || tried == maxRefusals || !g.vacancy().mayTake(&h) || !slices.ContainsFunc(g.allocations, allocation.spreads) || !l.admits(h.pod, g.node) {
				continue
			}
			tried++
			if to, err := l.placementOn(ctx, h.pod, []*gpu{g}); err != nil || to.asGoodAs(h.pod.at) {
				return h.pod.String(), err
			}
		}
	}
	return "", nil
}

// whatBlocks names the obstacle that is hardest to remove.
func (l *layout) whatBlocks(g *gpu) Blocked {
	b := Blocked{GPU: g.GPU, Obstacle: simulate.Obstacle{Kind: ObstacleNoRoom}}
	pods := goal{areas: []area{{g, everywhere}}}.leaving()
	if l.options.MaxMoves > 0 && len(l.path)+len(pods) > l.options.MaxMoves {
		b.Obstacle.Kind = ObstacleMaxMoves
	}
	for _, p := range pods {
		obstacle := p.stays
		if p.movable() {
			if obstacle.Name = l.trial.Problem(l.trial.Replacement(p.Pod)); obstacle.Name == "" {
				continue
			}
			obstacle.Kind = ObstacleNoReplacement
		}
		if b.Obstacle, b.Pod = obstacle, ""; p.Pod != nil {
			b.Pod = p.String()
		}
		if obstacle.Kind != simulate.ObstacleJob && obstacle.Kind != ObstacleNotSelected {
			break
		}
	}
	return b
}
