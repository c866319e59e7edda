package apply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/live"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// scheduleTime is how long a replacement may be without a node once the evicted pod has ended. GPUs
// are closed until then, so this is far shorter than the time that a pod may take to start.
const scheduleTime = time.Minute

// closingTime is how long before the end of an evicted pod's grace period GPUs are closed for a replacement
// that comes only then. They also stay closed for so long after the eviction, in which most pods end.
const closingTime = 4 * time.Second

// succession is an evicted pod and what replaces it, as the watches last showed them.
type succession struct {
	old *corev1.Pod
	// before are the pods that there were before the eviction.
	before sets.Set[types.UID]
	// ended says that the old pod holds no devices any more.
	ended bool
	// until is the end of its grace period while it is known to run, and else zero.
	until time.Time
	// replacement is nil while there is none. claims are those that were read with it.
	replacement *corev1.Pod
	claims      []*resourceapi.ResourceClaim
}

// replaces says whether a pod may be the old pod's replacement.
func (s *succession) replaces(pod *corev1.Pod) bool {
	owner, oldOwner := metav1.GetControllerOfNoCopy(pod), metav1.GetControllerOfNoCopy(s.old)
	if s.before.Has(pod.UID) || pod.DeletionTimestamp != nil || pod.Namespace != s.old.Namespace || owner == nil || owner.Kind != oldOwner.Kind || owner.Name != oldOwner.Name {
		return false
	}
	if owner.Kind == "StatefulSet" {
		return pod.Name == s.old.Name
	}
	return pod.Labels[batchv1.JobCompletionIndexAnnotation] == s.old.Labels[batchv1.JobCompletionIndexAnnotation]
}

// look reads the parts of the cluster that have changed, and those where the two pods are.
func (r *run) look(s *succession) error {
	parts := r.takeChanged().Insert(live.Unplaced, s.old.Spec.NodeName)
	if s.replacement != nil {
		parts.Insert(r.cache.PartOfPod(types.NamespacedName{Namespace: s.replacement.Namespace, Name: s.replacement.Name}))
	}
	objects, err := r.cache.Objects(sets.List(parts)...)
	if err != nil {
		return err
	}
	s.claims = objects.Claims
	old := slices.IndexFunc(objects.Pods, func(pod *corev1.Pod) bool { return pod.UID == s.old.UID && !podstatus.Ended(pod) })
	s.ended, s.until = old < 0 && len(devicesOf(s.old, s.claims)) == 0, time.Time{}
	if old >= 0 && objects.Pods[old].DeletionTimestamp != nil {
		s.until = objects.Pods[old].DeletionTimestamp.Time
	}
	candidates := slices.DeleteFunc(objects.Pods, func(pod *corev1.Pod) bool { return !s.replaces(pod) })
	if len(candidates) == 0 {
		s.replacement = nil
		return nil
	}
	i := slices.IndexFunc(candidates, func(pod *corev1.Pod) bool { return s.replacement != nil && pod.UID == s.replacement.UID })
	s.replacement = candidates[max(i, 0)]
	return nil
}

// devicesOf names the devices of the claims that a pod owns.
func devicesOf(pod *corev1.Pod, claims []*resourceapi.ResourceClaim) (names []string) {
	for _, claim := range claims {
		if claim.Status.Allocation != nil && metav1.IsControlledBy(claim, pod) {
			for _, result := range claim.Status.Allocation.Devices.Results {
				names = append(names, result.Device)
			}
		}
	}
	return names
}

func (s *succession) scheduled() bool {
	return s.replacement != nil && s.replacement.Spec.NodeName != ""
}

func (s *succession) ready() bool {
	return s.scheduled() && (s.replacement.Status.Phase == corev1.PodSucceeded || podstatus.Ready(s.replacement))
}

// follow waits until an evicted pod has ended and its replacement is ready, and opens GPUs as soon as it can.
func (r *run) follow(ctx context.Context, before *simulate.Input, steering *defrag.Steering, moved *Moved) (*corev1.Pod, error) {
	s := &succession{old: steering.Pod, before: sets.New[types.UID]()}
	for _, pod := range before.Pods {
		s.before.Insert(pod.UID)
	}
	began, announced, said := time.Now(), false, map[string]bool{}
	wait := func(deadline time.Time, done func() bool) error {
		err := r.await(ctx, deadline, func() (bool, error) {
			if err := r.look(s); err != nil || s.replacement == nil {
				return err == nil && done(), err
			}
			moved.Replacement, moved.Node, moved.Ready = s.replacement.Name, s.replacement.Spec.NodeName, s.ready()
			if s.replacement.Status.Phase == corev1.PodFailed {
				return false, errors.New(s.trouble())
			}
			if reason := s.waitingReason(); announced && reason != "" && reason != "ContainerCreating" && !said[reason] {
				r.say("  %s does not start: %s", s.replacement.Name, reason)
				said[reason] = true
			}
			return done(), nil
		})
		if errors.Is(err, errTimeout) {
			return fmt.Errorf("%s, %s after the eviction", s.trouble(), time.Since(began).Round(time.Second))
		}
		return err
	}
	deadline := began.Add(r.Timeout)
	if err := r.openMeanwhile(ctx, s, steering, deadline); err != nil {
		return nil, err
	}
	if err := wait(deadline, func() bool { return s.ended || s.scheduled() }); err != nil {
		return nil, err
	}
	if !s.scheduled() {
		if err := r.closeOnly(ctx, steering.CloseAfterEnd); err != nil {
			return nil, err
		}
		if err := wait(time.Now().Add(min(scheduleTime, time.Until(deadline))), s.scheduled); err != nil {
			return nil, err
		}
	}
	if err := r.closeOnly(ctx, steering.Keep); err != nil {
		return nil, err
	}
	r.say("  %s goes to node %s", s.replacement.Name, s.replacement.Spec.NodeName)
	announced = true
	if err := wait(deadline, func() bool { return s.ended && s.ready() }); err != nil {
		return nil, err
	}
	r.say("  %s is ready on %s after %s", s.replacement.Name, cmp.Or(strings.Join(devicesOf(s.replacement, s.claims), ", "), "its node"), time.Since(began).Round(time.Second))
	return s.replacement, nil
}

// openMeanwhile opens the other GPUs for as long as a pod ends that has no replacement yet, as that of a
// StatefulSet. If it ends early, its replacement may get a GPU before they are closed again.
func (r *run) openMeanwhile(ctx context.Context, s *succession, steering *defrag.Steering, deadline time.Time) error {
	// over returns whether the old pod has ended or has a replacement, by some time.
	over := func(limit time.Time, done func() bool) (bool, error) {
		err := r.await(ctx, slices.MinFunc([]time.Time{limit, deadline}, time.Time.Compare), func() (bool, error) {
			err := r.look(s)
			return s.replacement != nil || done(), err
		})
		if errors.Is(err, errTimeout) {
			return false, nil
		}
		return true, err
	}
	if over, err := over(time.Now().Add(closingTime), func() bool { return s.ended }); over || time.Until(s.until) < 2*closingTime {
		return err
	}
	if err := r.closeOnly(ctx, steering.Keep); err != nil {
		return err
	}
	r.say("  the other GPUs accept new pods while %s terminates, until %s at the latest", s.old.Name, s.until.Local().Format(time.TimeOnly))
	if _, err := over(s.until.Add(-closingTime), func() bool { return s.until.IsZero() }); err != nil {
		return err
	}
	return r.closeOnly(ctx, steering.Close)
}

// waitingReason says why a container of the replacement does not run; empty if none waits.
func (s *succession) waitingReason() (reason string) {
	for _, container := range slices.Concat(s.replacement.Status.ContainerStatuses, s.replacement.Status.InitContainerStatuses) {
		if waiting := container.State.Waiting; waiting != nil && waiting.Reason != "PodInitializing" {
			reason = waiting.Reason
		}
	}
	return reason
}

// trouble says what a move is waiting for.
func (s *succession) trouble() string {
	old := s.old.Namespace + "/" + s.old.Name
	if !s.ended && (!s.scheduled() || s.ready()) {
		return fmt.Sprintf("pod %s has not ended", old)
	}
	if s.replacement == nil {
		owner := metav1.GetControllerOfNoCopy(s.old)
		return fmt.Sprintf("%s %s has not replaced pod %s", owner.Kind, owner.Name, old)
	}
	state, status := "is not ready", s.replacement.Status
	if reason := s.waitingReason(); reason != "" {
		state = fmt.Sprintf("is not ready (%s)", reason)
	}
	if status.Phase == corev1.PodFailed {
		state = "has failed"
	} else if !s.scheduled() {
		state = "has not been scheduled (another pod may have taken its place)"
	}
	return fmt.Sprintf("pod %s, which replaces %s, %s", s.replacement.Name, old, state)
}
