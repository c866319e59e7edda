package defrag

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// NoRoomError says why [MakeFor] has no plan.
type NoRoomError struct {
	// Reason is set if the search for room found none.
	Reason *room.Reason
	// Problem says otherwise why the moves that it found cannot be made.
	Problem string
}

func (e *NoRoomError) Error() string {
	if e.Reason != nil {
		return "no moves make room: " + string(e.Reason.Kind)
	}
	return e.Problem
}

// MakeFor plans the moves that package room finds for one pending pod, as one step. If there are none
// that work one at a time, the error is a [NoRoomError].
func MakeFor(ctx context.Context, in *simulate.Input, pending *corev1.Pod, options Options) (*Plan, error) {
	l, err := newLayout(ctx, in, options)
	if err != nil {
		return nil, err
	}
	l.forPod = true
	found, err := l.findRoom(ctx, in, pending)
	if err != nil {
		return nil, err
	}
	if options.MaxMoves > 0 && len(found.Pods) > options.MaxMoves {
		return nil, &NoRoomError{Problem: fmt.Sprintf("it would take %d moves, more than are allowed", len(found.Pods))}
	}
	plan, watch := &Plan{Before: l.totals.public()}, stepWatch{}
	for left := found.Pods; len(left) > 0; {
		i, m, err := l.firstPossible(ctx, left)
		if err != nil {
			return nil, err
		}
		watch.push(l, m)
		left = slices.Delete(left, i, i+1)
	}
	fits, err := l.fitsOn(ctx, pending, found.Node)
	if err != nil {
		return nil, err
	}
	if !fits {
		return nil, &NoRoomError{Problem: fmt.Sprintf("the replacements of the pods on node %s would take the room that the moves free up", found.Node)}
	}
	step := watch.step()
	step.For = &Room{Namespace: pending.Namespace, Name: pending.Name, UID: pending.UID, Node: found.Node}
	plan.After, plan.Steps = l.totals.public(), []Step{step}
	return plan, nil
}

// findRoom keeps the search to pods that can be steered: those that hold GPUs.
func (l *layout) findRoom(ctx context.Context, in *simulate.Input, pending *corev1.Pod) (*room.Room, error) {
	byUID := l.podsByUID()
	moveSearch, err := room.New(ctx, in, room.Options{
		Jobs: l.options.Jobs, Critical: l.options.Critical, Groups: l.options.Groups, LocalData: l.options.LocalData, KnownOnly: true,
		Keep: func(object *corev1.Pod) bool {
			p := byUID[object.UID]
			return p == nil || p.stays.Kind == ObstacleNotSelected || p.stays.Kind == ObstacleTolerates
		},
	})
	if err != nil {
		return nil, err
	}
	found, reason, err := moveSearch.Move(ctx, pending)
	switch {
	case err != nil:
		return nil, err
	case found != nil:
		return found, nil
	case reason.Kind != room.Kept:
		return nil, &NoRoomError{Reason: reason}
	}
	why := "it holds no GPU, so defrag cannot control where its replacement is scheduled"
	if p := byUID[reason.Pod.UID]; p != nil {
		why = Describe(p.stays)
	}
	return nil, &NoRoomError{Problem: fmt.Sprintf("pod %s/%s is in the way: %s", reason.Pod.Namespace, reason.Pod.Name, why)}
}

func (l *layout) podsByUID() map[types.UID]*pod {
	pods := make(map[types.UID]*pod, len(l.pods))
	for _, p := range l.pods {
		if p.Pod != nil {
			pods[p.UID] = p
		}
	}
	return pods
}

// firstPossible finds a pod that can go to its place while the others are still in theirs.
func (l *layout) firstPossible(ctx context.Context, pods []room.Pod) (int, move, error) {
	byUID := l.podsByUID()
	for i, one := range pods {
		p, open := byUID[one.UID], l.gpusOf(Place(*one.To))
		if p == nil || !p.movable() || open == nil {
			continue
		}
		if m, fits, err := l.try(ctx, p, open); fits || err != nil {
			return i, m, err
		}
	}
	return 0, move{}, &NoRoomError{Problem: fmt.Sprintf("pod %s/%s would have to move, but would get less than it has, or has no place until others have moved", pods[0].Namespace, pods[0].Name)}
}

// gpusOf returns the GPUs of a place that are still there.
func (l *layout) gpusOf(place Place) (gpus []*gpu) {
	for _, name := range place.GPUs() {
		if g := l.gpu(name); g != nil {
			gpus = append(gpus, g)
		}
	}
	return gpus
}

func (l *layout) gpu(name GPU) *gpu {
	if i := slices.IndexFunc(l.nodes, func(n *node) bool { return n.Name == name.Node }); i >= 0 {
		return l.nodes[i].gpu(name.Name)
	}
	return nil
}

// fitsOn says whether a pending pod fits on a node after the moves so far, and once the pods that are
// ending have ended.
func (l *layout) fitsOn(ctx context.Context, pending *corev1.Pod, node string) (bool, error) {
	if err := l.catchUp(ctx); err != nil {
		return false, err
	}
	if !l.trial.Admits(pending, node) {
		return false, nil
	}
	defer l.trial.Undo(l.trial.Mark())
	l.trial.RemoveEnding()
	fit, err := l.trial.Fit(ctx, pending, node)
	return err == nil && fit.Verdict == simulate.Fits, err
}
