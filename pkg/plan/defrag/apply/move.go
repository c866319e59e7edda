package apply

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/podevent"
	"apportion.dev/apportion/pkg/util/eviction"
)

const (
	// evictTime is how long the API server may take for an eviction. GPUs are closed for longer.
	evictTime = 20 * time.Second
	// maxChecks is how often the GPUs to close may turn out to be others than those that were closed.
	maxChecks = 5
	// passingTime is how long an obstacle that should pass may take to do so.
	passingTime = 15 * time.Second
)

// move makes one move of the first step.
func (r *run) move(ctx context.Context, steps []defrag.Step, done int) error {
	in, steering, err := r.steer(ctx, steps, done)
	if err != nil {
		return err
	}
	pod := steering.Pod
	if err := r.evict(ctx, steps[0].Moves[done], eviction.Evict); err != nil {
		return err
	}
	r.say("  evicted %s/%s, with %s closed to new pods for now", pod.Namespace, pod.Name, count(len(steering.Close), "GPU"))
	r.result.Moves = append(r.result.Moves, Moved{Namespace: pod.Namespace, Name: pod.Name})
	r.record(ctx, pod, steps[0])
	replacement, err := r.follow(ctx, in, steering, &r.result.Moves[len(r.result.Moves)-1])
	if err != nil {
		return err
	}
	for _, step := range steps {
		for i, m := range step.Moves {
			if m.UID == pod.UID {
				step.Moves[i].Name, step.Moves[i].UID = replacement.Name, replacement.UID
			}
		}
	}
	return nil
}

// steer closes the GPUs that the replacement must not get. It returns once the cluster, read with
// them closed, calls for no others.
func (r *run) steer(ctx context.Context, steps []defrag.Step, done int) (*simulate.Input, *defrag.Steering, error) {
	// Otherwise a taint that is about to be lifted could be taken for the answer to a new request.
	if err := r.awaitPublished(ctx); err != nil {
		return nil, nil, err
	}
	var closed []defrag.GPU
	for range maxChecks {
		in, steering, err := r.check(ctx, steps, done)
		if err != nil {
			return nil, nil, err
		}
		if closed != nil && r.covers(closed, steering, in) {
			return in, steering, nil
		}
		if closed == nil {
			if err := r.tryEvictions(ctx, steps[0].Moves[done:]); err != nil {
				return nil, nil, err
			}
		}
		closed = steering.Close
		if err := r.closeOnly(ctx, closed); err != nil {
			return nil, nil, err
		}
		if err := r.awaitPublished(ctx); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, &defrag.OutdatedError{Reason: "the cluster changes too fast to control where the replacement pod is scheduled"}
}

// check asks whether the rest of a step still holds.
func (r *run) check(ctx context.Context, steps []defrag.Step, done int) (in *simulate.Input, steering *defrag.Steering, err error) {
	var outdated *defrag.OutdatedError
	err = r.await(ctx, time.Now().Add(passingTime), func() (_ bool, err error) {
		if in, err = r.read(ctx); err != nil {
			return false, err
		}
		steering, err = defrag.Steer(ctx, in, r.Plan, steps, done)
		if errors.As(err, &outdated) && outdated.Passing {
			return false, nil
		}
		return true, err
	})
	if errors.Is(err, errTimeout) {
		err = outdated
	}
	return in, steering, err
}

// covers says whether all that a move needs closed is so, and will stay so for a while.
func (r *run) covers(closed []defrag.GPU, steering *defrag.Steering, in *simulate.Input) bool {
	have := byNode(closed)
	for node, gpus := range byNode(steering.Close) {
		if slices.ContainsFunc(gpus, func(gpu string) bool { return !slices.Contains(have[node], gpu) }) ||
			time.Until(r.closed[node].until) < 2*evictTime || !r.closedExactly(in, node, have[node]) {
			return false
		}
	}
	return true
}

// tryEvictions asks the API server whether it would evict the pods, so that a step does not end halfway
// because of a webhook.
func (r *run) tryEvictions(ctx context.Context, moves []defrag.Move) error {
	for _, m := range moves {
		if err := r.evict(ctx, m, eviction.Try); err != nil {
			return err
		}
	}
	return nil
}

// evict returns an outdated plan as its error if the API server refuses.
func (r *run) evict(ctx context.Context, m defrag.Move, ask func(context.Context, rest.Interface, *corev1.Pod) error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// Were the request interrupted, nobody would know whether the pod was evicted.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), evictTime)
	defer cancel()
	err := ask(ctx, r.client.CoreV1().RESTClient(), &corev1.Pod{Namespace: m.Namespace, Name: m.Name, UID: m.UID})
	switch {
	case err == nil:
		return nil
	case apierrors.IsNotFound(err) || apierrors.IsConflict(err):
		return &defrag.OutdatedError{Reason: fmt.Sprintf("pod %s/%s is gone", m.Namespace, m.Name)}
	case apierrors.IsTooManyRequests(err) || apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err):
		return &defrag.OutdatedError{Reason: fmt.Sprintf("the eviction of pod %s/%s was refused: %v", m.Namespace, m.Name, err)}
	}
	return fmt.Errorf("evict pod %s/%s: %w", m.Namespace, m.Name, err)
}

// record tells the pod's owners why it ends. It names no pod, which may be another tenant's.
func (r *run) record(ctx context.Context, pod *corev1.Pod, step defrag.Step) {
	why, now := "make room for a pending pod", metav1.Now()
	if step.For == nil {
		why = purpose(step.Gains, nil)
	}
	_, err := r.client.CoreV1().Events(pod.Namespace).Create(ctx, &corev1.Event{
		Namespace: pod.Namespace, Name: fmt.Sprintf("%s.%x", pod.UID, now.UnixNano()),
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
		Type:           corev1.EventTypeNormal, Reason: podevent.Defragmenting, Message: "Evicted by apportion defrag to " + why,
		Source: corev1.EventSource{Component: "apportion-defrag"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	}, metav1.CreateOptions{})
	if err != nil {
		r.say("  no Event was recorded: %v", err)
	}
}
