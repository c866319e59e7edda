package operator

import (
	"context"
	"maps"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	firstRoundPause   = time.Minute
	longestRoundPause = time.Hour
)

// round is the eviction of a workload's stuck pods that existed at one time. They do not wait for
// each other. If a younger pod is stuck too, the round did not help, so the next one waits for a pause.
type round struct {
	began time.Time
	pause time.Duration
}

// including returns the round that a pod belongs to, and whether that round is due.
func (r round) including(pod *corev1.Pod, now time.Time) (_ round, due bool) {
	if pod.CreationTimestamp.Time.Before(r.began) {
		return r, true
	}

	// Creation times have whole seconds.
	next := round{began: now.Truncate(time.Second), pause: min(max(2*r.pause, firstRoundPause), longestRoundPause)}
	return next, now.Sub(r.began) >= r.pause
}

// evictStuck evicts a pod that its node cannot start, if no work ends with it and its replacement
// gets another device. A node can name only its own pods.
func (e *overrunEvictor) evictStuck(ctx context.Context, node string, stuck fleet.PodReference) error {
	var pod corev1.Pod
	if err := e.api.Get(ctx, types.NamespacedName{Namespace: stuck.Namespace, Name: stuck.Name}, &pod); err != nil {
		return err
	}
	if pod.UID != stuck.UID || pod.Spec.NodeName != node || pod.DeletionTimestamp != nil || podstatus.Ended(&pod) || !podstatus.Replaceable(&pod) {
		return nil
	}

	now := e.pauses.Clock.Now()
	// A workload that needed no eviction for this long has recovered, or is gone.
	maps.DeleteFunc(e.rounds, func(_ types.UID, r round) bool { return now.Sub(r.began) > 2*longestRoundPause })
	workload := metav1.GetControllerOfNoCopy(&pod).UID
	current, due := e.rounds[workload].including(&pod, now)
	if !due {
		return errPaused
	}

	if err := e.evict(ctx, &pod); err != nil {
		return err
	}
	e.rounds[workload] = current
	e.events.Eventf(&pod, nil, corev1.EventTypeWarning, string(fleet.StuckPodEvicted), "Evict", "Node %s cannot prepare the pod's GPU; the pod was evicted so that its replacement gets another GPU", node)
	return nil
}
