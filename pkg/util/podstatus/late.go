package podstatus

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// StuckAfter is how long a pod may take beyond its time to start or to end. It outlasts what heals by
// itself. Until then, the kubelet's back-off can also hide a refusal.
const StuckAfter = 5 * time.Minute

// StuckTerminating says whether a deleted pod still runs more than [StuckAfter] after the end of its grace period.
func StuckTerminating(pod *corev1.Pod, now time.Time) bool {
	return pod.DeletionTimestamp != nil && !Ended(pod) && now.Sub(pod.DeletionTimestamp.Time) > StuckAfter
}

// AbandonedAt is when Kubernetes' quotas stop counting a deleted pod that has not ended, as on a dead node.
// It is zero for any other pod. A user can shorten the grace period, so this allows a kubelet that works
// at least 30 seconds to end the pod.
func AbandonedAt(pod *corev1.Pod) time.Time {
	if pod.DeletionTimestamp == nil || pod.DeletionGracePeriodSeconds == nil || pod.Spec.NodeName == "" || Ended(pod) {
		return time.Time{}
	}
	return pod.DeletionTimestamp.Add(time.Duration(max(30, *pod.DeletionGracePeriodSeconds)) * time.Second)
}

// Abandoned reports whether the time of [AbandonedAt] has passed. That is the deadline of quotas, and
// depends on the grace period. [StuckTerminating] has the fixed deadline of plans and reports.
func Abandoned(pod *corev1.Pod, now time.Time) bool {
	at := AbandonedAt(pod)
	return !at.IsZero() && now.After(at)
}
