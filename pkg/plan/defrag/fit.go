package defrag

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// maxAnswers bounds the memory for answers of the trial.
const maxAnswers = 100_000

// fitter asks a trial where replacements fit. The trial follows the layout's moves only when there is
// a new question.
type fitter struct {
	trial *simulate.Trial
	// made are the first moves of the layout's path, which the trial has too.
	made []madeMove
	// answers have no allocations where the pod does not fit. One stays valid through all moves, since its
	// key has the state of the node, and that of all nodes if rules between pods couple them.
	answers map[question]placement
	// coupled says that where a pod fits may depend on the pods of other nodes.
	coupled bool
}

type madeMove struct {
	before simulate.Mark
	pod    *pod
}

// question is a pod, the GPUs that are open to it, and the state that matters.
type question struct {
	pod               *pod
	open, node, nodes uint64
}

func newFitter(trial *simulate.Trial, pods []*corev1.Pod) fitter {
	return fitter{trial: trial, answers: map[question]placement{}, coupled: slices.ContainsFunc(pods, simulate.DependsOnOtherPods)}
}

// forgetAfter takes all but the first n moves out of the trial.
func (f *fitter) forgetAfter(n int) {
	if n >= len(f.made) {
		return
	}
	f.trial.Undo(f.made[n].before)
	for _, m := range f.made[n:] {
		m.pod.replaced--
	}
	f.made = f.made[:n]
}

// present is the object that stands for a pod in the trial.
func (f *fitter) present(p *pod) *corev1.Pod {
	object := p.Pod
	for range p.replaced {
		object = f.trial.Replacement(object)
	}
	return object
}

// admits is false for a node to which a pod can never go.
func (f *fitter) admits(p *pod, n *node) bool {
	return f.trial.Admits(f.trial.Replacement(p.Pod), n.Name)
}

// catchUp makes the moves that the trial lacks.
func (l *layout) catchUp(ctx context.Context) error {
	for _, m := range l.path[len(l.made):] {
		before := l.trial.Mark()
		fit, err := l.replace(ctx, m.pod, m.open)
		if err != nil {
			return err
		}
		if err := l.trial.Place(fit); err != nil {
			return fmt.Errorf("repeat the move of pod %s: %w", m.pod, err)
		}
		l.made = append(l.made, madeMove{before, m.pod})
		m.pod.replaced++
	}
	return nil
}

// replace takes a pod out of the trial, and tries its replacement.
func (l *layout) replace(ctx context.Context, p *pod, open []*gpu) (*simulate.Fit, error) {
	if err := l.trial.Remove(l.present(p)); err != nil {
		return nil, err
	}
	return l.fitReplacement(ctx, p, open)
}

// fitReplacement tries a pod's replacement on a node of which only some GPUs are open.
func (l *layout) fitReplacement(ctx context.Context, p *pod, open []*gpu) (*simulate.Fit, error) {
	n := open[0].node
	var closed []schedulerapi.DeviceID
	for _, g := range n.gpus {
		if !slices.Contains(open, g) {
			closed = append(closed, g.deviceIDs(l.options.DriverName)...)
		}
	}
	l.effort += fitEffort
	return l.trial.Fit(ctx, l.trial.Replacement(l.present(p)), n.Name, closed...)
}

func (g *gpu) deviceIDs(driver string) []schedulerapi.DeviceID {
	if g.ids == nil {
		for _, d := range g.devices {
			g.ids = append(g.ids, schedulerapi.MakeDeviceID(driver, g.node.pool, d.Name))
		}
	}
	return g.ids
}

// placementOn says what a pod's replacement would get if only some GPUs of one node were open. It has no
// holds if that is nothing.
func (l *layout) placementOn(ctx context.Context, p *pod, open []*gpu) (placement, error) {
	to := placement{node: open[0].node}
	q := question{pod: p, node: to.node.hash}
	for _, g := range open {
		q.open ^= mix(g.id)
	}
	if l.coupled {
		q.nodes = l.nodesHash
	}
	if answer, known := l.answers[q]; known {
		return answer, nil
	}
	if err := l.catchUp(ctx); err != nil {
		return to, err
	}
	defer l.trial.Undo(l.trial.Mark())
	fit, err := l.replace(ctx, p, open)
	if err != nil {
		return to, err
	}
	if fit.Verdict == simulate.Fits {
		to.allocations = l.allocationsOf(p, to.node, fit.Claims)
	}
	if len(l.answers) == maxAnswers {
		clear(l.answers)
	}
	l.answers[q] = to
	return to, nil
}

func (l *layout) allocationsOf(p *pod, n *node, claims []simulate.Claim) (allocations []allocation) {
	for _, claim := range claims {
		for _, d := range claim.Devices {
			if h, known := n.allocation(p, d); known && d.Driver == l.options.DriverName && !d.AdminAccess {
				allocations = append(allocations, h)
			}
		}
	}
	return allocations
}

// try says whether a pod can be moved to some GPUs of one node, and lose nothing.
func (l *layout) try(ctx context.Context, p *pod, open []*gpu) (_ move, fits bool, _ error) {
	to, err := l.placementOn(ctx, p, open)
	if err != nil || !l.losesNothing(to, p.at) || to.hash() == p.at.hash() {
		return move{}, false, err
	}
	return move{pod: p, from: p.at, to: to, open: open, opens: slices.ContainsFunc(to.gpus(), (*gpu).free)}, true, nil
}

// losesNothing says whether a pod is as well off in a new placement as in its old one. Pods that spread
// are kept apart, unless a pending pod needs the room.
func (l *layout) losesNothing(to, from placement) bool {
	return to.asGoodAs(from) && (l.forPod || !slices.ContainsFunc(to.allocations, allocation.joinsSpreadPod))
}

// joinsSpreadPod says whether it spreads, and so does another pod on its GPU. Its alternative does not
// tell, because pods keep their turns when others leave.
func (h allocation) joinsSpreadPod() bool {
	return h.spreads() && slices.ContainsFunc(h.gpu.allocations, func(other allocation) bool { return other.pod != h.pod && other.spreads() })
}

// asGoodAs says whether each device of an old placement has its like here.
func (s placement) asGoodAs(old placement) bool {
	if len(s.allocations) != len(old.allocations) {
		return false
	}
	left := slices.Clone(s.allocations)
	slices.SortStableFunc(left, func(a, b allocation) int { return cmp.Compare(a.memory, b.memory) })
	for _, was := range old.allocations {
		i := slices.IndexFunc(left, func(h allocation) bool {
			alike := h.alternative() == was.alternative() || (h.spreads() && was.spreads())
			return h.kind == was.kind && alike && h.memory >= was.memory && (was.share || !h.share)
		})
		if i < 0 {
			return false
		}
		left = slices.Delete(left, i, i+1)
	}
	return true
}
