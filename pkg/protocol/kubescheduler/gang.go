package kubescheduler

import (
	corev1 "k8s.io/api/core/v1"
)

// GangLabel is on the pods of a group of the Coscheduling plugin.
const GangLabel = "scheduling.x-k8s.io/pod-group"

// ProtectedByGang says whether a pod is spared as one of several that are bound together or not at all. A label
// is not enough for that, as it costs its owner nothing.
func ProtectedByGang(pod *corev1.Pod, names Names) bool {
	return pod.Spec.SchedulingGroup != nil || !names.Schedules(pod)
}

// MayBeInGang says whether a pod may be one of such a group.
func MayBeInGang(pod *corev1.Pod, names Names) bool {
	return ProtectedByGang(pod, names) || pod.Labels[GangLabel] != ""
}
