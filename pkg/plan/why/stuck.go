package why

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// stuckOn returns the node of a room that counts on a pod which should have ended long ago. It is empty without a time.
func stuckOn(found room.Answer, pods []*corev1.Pod, now time.Time) string {
	for _, pod := range pods {
		if podstatus.StuckTerminating(pod, now) && awaits(found, pod) {
			return pod.Spec.NodeName
		}
	}
	return ""
}

func awaits(found room.Answer, pod *corev1.Pod) bool {
	if found.Evict != nil {
		return slices.ContainsFunc(found.Evict.Ending, func(p room.Pod) bool { return p.Namespace == pod.Namespace && p.Name == pod.Name })
	}

	// For a pod that never preempts, the search gives only the node.
	return found.NoMove != nil && found.NoMove.Kind == room.Ending && found.NoMove.Node == pod.Spec.NodeName
}

// NoMoveBut is [NoMove] for a reason that counts on a pod which should have ended long ago. It is empty for any other.
func NoMoveBut(r *room.Reason, pods []*corev1.Pod, now time.Time) string {
	if node := stuckOn(room.Answer{NoMove: r}, pods, now); node != "" {
		return fmt.Sprintf("it waits for a terminating pod on %s that is more than five minutes past its grace period; run `apportion doctor %[1]s`", node)
	}
	return ""
}

// stuckText does not name the pod, which may be another team's.
func (a *Answer) stuckText() string {
	if a.stuckOn == "" {
		return ""
	}
	return fmt.Sprintf("A terminating pod on %s is more than five minutes past its grace period, so waiting for it may not help. "+
		"Ask your administrator to run `apportion doctor %[1]s`.", a.stuckOn)
}

// OnDeadNode reports whether a deleted pod has not ended because its node does not report. Where the node
// is not known, the sign is that Kubernetes has deleted the pod for a taint of the node.
func OnDeadNode(pod *corev1.Pod, nodes []*corev1.Node, now time.Time) bool {
	if !podstatus.Abandoned(pod, now) {
		return false
	}
	if node := named(nodes, pod.Spec.NodeName); node != nil {
		return !podstatus.NodeReady(node)
	}
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.DisruptionTarget && c.Reason == "DeletionByTaintManager"
	})
}
