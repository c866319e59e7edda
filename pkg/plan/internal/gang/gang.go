// Package gang recognizes pods that are scheduled in groups.
package gang

import (
	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/kubescheduler"
)

// Label is on the pods of a group of the Coscheduling plugin.
const Label = "scheduling.x-k8s.io/pod-group"

// Protects says whether a pod is spared as one of several that are bound together or not at all. A label
// is not enough for that, as it costs its owner nothing.
func Protects(pod *corev1.Pod, names kubescheduler.Names) bool {
	return pod.Spec.SchedulingGroup != nil || !names.Schedules(pod)
}

// MayInclude says whether a pod may be one of such a group.
func MayInclude(pod *corev1.Pod, names kubescheduler.Names) bool {
	return Protects(pod, names) || pod.Labels[Label] != ""
}
