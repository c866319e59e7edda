package selinux

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// ConfinedUser returns a container of the pod that uses the claim with the runtime's default
// SELinux type. What a type that the pod names may do is not known.
func ConfinedUser(pod *corev1.Pod, claim string) (container string, found bool) {
	podOptions := ptr.Deref(pod.Spec.SecurityContext, corev1.PodSecurityContext{}).SELinuxOptions
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		own := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
		options := cmp.Or(own.SELinuxOptions, podOptions, &corev1.SELinuxOptions{})
		if !ptr.Deref(own.Privileged, false) && options.Type == "" && slices.Contains(podstatus.ClaimsOf(pod, c), claim) {
			return c.Name, true
		}
	}
	return "", false
}
