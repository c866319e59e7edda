package podstatus

import (
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Overdue says whether a deleted pod still runs more than [StuckAfter] after the end of its grace period.
func Overdue(pod *corev1.Pod, now time.Time) bool {
	return pod.DeletionTimestamp != nil && !Ended(pod) && now.Sub(pod.DeletionTimestamp.Time) > StuckAfter
}
