package defrag

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Steering is how one move is made.
type Steering struct {
	// Pod is the pod to evict.
	Pod *corev1.Pod
	// Close are the GPUs that must be closed to new claims before the eviction, CloseAfterEnd those that
	// must be once the pod has ended, and Keep those that must be once its replacement has a node.
	Close, CloseAfterEnd, Keep []GPU
}

// Steer checks that the first of some steps still works after its first done moves, and says how to
// make the next one. If it does not, the error is an [OutdatedError]. With all moves done it only checks
// the gain, and returns no Steering.
//
// GPUs that are in use stay open if the replacement would lose nothing there and harm no step, so it may
// go elsewhere than planned.
func Steer(ctx context.Context, in *simulate.Input, options Options, steps []Step, done int) (*Steering, error) {
	l, err := newLayout(ctx, in, options)
	if err != nil {
		return nil, err
	}
	step := steps[0]
	l.forPod = step.For != nil
	if err := l.check(ctx, in, step, done); err != nil || done == len(step.Moves) {
		return nil, err
	}
	m := l.path[0]
	l.backTo(0)
	beside, err := l.fitReplacement(ctx, m.pod, m.to.gpus())
	if err != nil {
		return nil, err
	}
	s := &steerer{layout: l, move: m, waits: m.returns() || beside.Verdict != simulate.Fits, needed: sets.New[string]()}
	s.readLater(steps, done)
	closed := sets.New[*gpu]()
	for _, other := range step.Moves {
		closed.Insert(l.gpusOf(other.From)...)
	}
	closed.Insert(m.from.gpus()...)
	steering := &Steering{Pod: m.pod.Pod, Keep: l.names(closed)}
	for _, n := range l.nodes {
		gpus, err := s.toClose(ctx, n)
		if err != nil {
			return nil, err
		}
		closed.Insert(gpus...)
	}
	steering.Close, steering.CloseAfterEnd = l.names(closed), l.names(closed.Delete(m.to.gpus()...))
	if !s.waits {
		steering.Close = steering.CloseAfterEnd
	}
	return steering, nil
}

func (l *layout) names(gpus sets.Set[*gpu]) (names []GPU) {
	for _, g := range l.gpus {
		if gpus.Has(g) {
			names = append(names, g.GPU)
		}
	}
	return names
}

// steerer finds the GPUs that one replacement must not get.
type steerer struct {
	*layout
	move
	// waits says that the replacement has its place only after the pod has ended.
	waits bool
	// needed are the nodes of this and later moves, and exact says that these depend on where the pod goes.
	needed sets.Set[string]
	exact  bool
}

func (s *steerer) readLater(steps []Step, done int) {
	later, byUID := slices.Clone(steps[0].Moves[done+1:]), s.podsByUID()
	for _, step := range steps[1:] {
		later = append(later, step.Moves...)
	}
	s.needed.Insert(s.from.node.Name, s.to.node.Name)
	s.exact = steps[0].For != nil || len(s.from.allocations) > 1 || len(later) > 0 && simulate.DependsOnOtherPods(s.pod.Pod)
	for _, m := range later {
		s.needed.Insert(m.From.Node, m.To.Node)
		if p := byUID[m.UID]; p != nil && (p == s.pod || simulate.DependsOnOtherPods(p.Pod)) {
			s.exact = true
		}
	}
}

func (s *steerer) toClose(ctx context.Context, n *node) (gpus []*gpu, _ error) {
	if !s.admits(s.pod, n) {
		return nil, nil
	}
	if n.unsettled || n == s.to.node || s.waits && s.couldPreemptOn(n) {
		return n.gpus, nil
	}
	to, err := s.placementOn(ctx, s.pod, n.gpus)
	if err != nil || len(to.allocations) == 0 {
		return nil, err
	}
	if s.exact || s.needed.Has(n.Name) {
		return n.gpus, nil
	}
	for _, g := range n.gpus {
		harmful, err := s.harmful(ctx, g)
		if err != nil {
			return nil, err
		}
		if harmful {
			gpus = append(gpus, g)
		}
	}
	return gpus, nil
}

// couldPreemptOn says whether kube-scheduler might evict pods of a node for their CPU or memory while
// the replacement waits. It does not where the replacement can get no device.
func (s *steerer) couldPreemptOn(n *node) bool {
	return slices.ContainsFunc(n.gpus, func(g *gpu) bool { return g.vacancy().mayTake(&s.from.allocations[0]) }) &&
		slices.ContainsFunc(s.trial.Pods(n.Name), func(other *corev1.Pod) bool {
			return corehelpers.PodPriority(other) < corehelpers.PodPriority(s.pod.Pod)
		})
}

// harmful says whether the replacement could get a GPU, and the totals or the pod would lose by that.
func (s *steerer) harmful(ctx context.Context, g *gpu) (bool, error) {
	if g.free() {
		return true, nil
	}
	to, err := s.placementOn(ctx, s.pod, []*gpu{g})
	if err != nil || len(to.allocations) == 0 {
		return false, err
	}
	large := g.use.large
	s.put(s.pod, to)
	defer s.put(s.pod, s.from)
	return !g.open || g.use.large < large || !s.losesNothing(to, s.from), nil
}

// OutdatedError says why a step no longer works.
type OutdatedError struct {
	Reason string
	// Passing says that it may work again in a moment: a disruption budget may not have counted a
	// replacement yet, or slices are being rewritten.
	Passing bool
}

func (e *OutdatedError) Error() string { return e.Reason }

func outdated(format string, args ...any) *OutdatedError {
	return &OutdatedError{Reason: fmt.Sprintf(format, args...)}
}
