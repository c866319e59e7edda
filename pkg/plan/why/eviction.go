package why

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/room"
)

// NoEviction says in a clause why evicting pods would make no room for a pod. It names only pods of the same namespace.
func NoEviction(r *room.Reason, pod *corev1.Pod) string {
	if r.Kind == room.LimitReached {
		return "the search for pods to evict reached its limit"
	}
	if r.Kind == room.NoNode && selectsNodes(pod) {
		return "no node matches its node selector and affinity, or none that does could take it even if it were empty"
	}
	return cmp.Or(reasonText(reasonFor(r, func(namespace string) bool { return namespace == pod.Namespace })), r.Problem, "no node can take it")
}

func selectsNodes(pod *corev1.Pod) bool {
	affinity := cmp.Or(cmp.Or(pod.Spec.Affinity, &corev1.Affinity{}).NodeAffinity, &corev1.NodeAffinity{})
	return len(pod.Spec.NodeSelector) > 0 || affinity.RequiredDuringSchedulingIgnoredDuringExecution != nil
}
