package defrag

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/display"
)

// check makes the moves that are left of a step, and compares the result with what the step promises.
func (l *layout) check(ctx context.Context, in *simulate.Input, step Step, done int) error {
	for _, m := range step.Moves {
		for _, g := range slices.Concat(l.gpusOf(m.From), l.gpusOf(m.To)) {
			if g.node.unsettled {
				return &OutdatedError{Reason: "the ResourceSlices of node " + g.Node + " are incomplete", Passing: true}
			}
		}
	}
	watch, byUID := stepWatch{}, l.podsByUID()
	for _, planned := range step.Moves[done:] {
		m, err := l.checkMove(ctx, byUID[planned.UID], planned)
		if err != nil {
			return err
		}
		watch.push(l, m)
	}
	if step.For != nil {
		return l.checkRoom(ctx, in, step.For, done == len(step.Moves))
	}
	for _, used := range watch.step().Uses {
		if !slices.Contains(step.Uses, used) {
			return outdated("GPU %s has become free, and would be used again", used)
		}
	}
	for _, gain := range step.Gains {
		if err := l.checkGain(gain); err != nil {
			return err
		}
		if g := l.gpu(gain.GPU); done == 0 && gain.Profile != "" && !watch.gained(g) {
			return outdated("GPU %s has that room already", gain.GPU)
		}
	}
	return nil
}

func (w *stepWatch) gained(g *gpu) bool {
	return slices.ContainsFunc(w.step().Gains, func(gain Gain) bool { return gain.GPU == g.GPU })
}

func (l *layout) checkMove(ctx context.Context, p *pod, planned Move) (move, error) {
	if p == nil {
		return move{}, outdated("pod %s/%s is gone", planned.Namespace, planned.Name)
	}
	if !p.movable() {
		err := outdated("pod %s may not be moved: %s", p, Describe(p.stays))
		err.Passing = p.stays.Kind == simulate.ObstacleBudget
		return move{}, err
	}
	// An earlier step that was to bring it there may have been given up.
	if !slices.Equal(p.at.gpus(), l.gpusOf(planned.From)) {
		return move{}, outdated("pod %s is not where the plan expects it", p)
	}
	if open := l.gpusOf(planned.To); open != nil {
		if m, fits, err := l.try(ctx, p, open); fits || err != nil {
			return m, err
		}
	}
	return move{}, outdated("pod %s no longer fits in its place on node %s", p, planned.To.Node)
}

func (l *layout) checkGain(gain Gain) error {
	g := l.gpu(gain.GPU)
	switch {
	case g == nil || !g.open || gain.Profile == "" && !g.whole:
		return outdated("GPU %s takes no new pods any more", gain.GPU)
	case g.free() || gain.Profile != "" && g.use.large > 0:
		return nil
	}
	var holders []string
	for _, p := range (goal{areas: []area{{g, everywhere}}}).leaving() {
		if p.Pod == nil {
			holders = append(holders, "claim "+p.stays.Name)
		} else {
			holders = append(holders, "pod "+p.String())
		}
	}
	return outdated("GPU %s is also held by %s", gain.GPU, display.Some(holders, 3))
}

func (l *layout) checkRoom(ctx context.Context, in *simulate.Input, room *Room, finished bool) error {
	i := slices.IndexFunc(in.Pods, func(pod *corev1.Pod) bool { return pod.UID == room.UID })
	if i >= 0 && finished && in.Pods[i].Spec.NodeName != "" {
		return nil
	}
	if i < 0 || !simulate.Pending(in.Pods[i]) {
		return outdated("pod %s/%s is no longer pending", room.Namespace, room.Name)
	}
	fits, err := l.fitsOn(ctx, in.Pods[i], room.Node)
	if err == nil && !fits {
		return outdated("pod %s/%s would not fit on node %s even so", room.Namespace, room.Name, room.Node)
	}
	return err
}
