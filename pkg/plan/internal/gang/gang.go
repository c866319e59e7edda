// Package gang recognizes pods that are scheduled in groups.
package gang

import corev1 "k8s.io/api/core/v1"

// MayInclude says whether a pod may be one of several that are bound together or not at all.
func MayInclude(pod *corev1.Pod) bool {
	otherScheduler := pod.Spec.SchedulerName != "" && pod.Spec.SchedulerName != corev1.DefaultSchedulerName
	return pod.Spec.SchedulingGroup != nil || otherScheduler || pod.Labels["scheduling.x-k8s.io/pod-group"] != ""
}
