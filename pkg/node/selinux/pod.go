package selinux

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
	"k8s.io/utils/ptr"
)

// ConfinedUser returns a container of the pod that uses the claim with the runtime's default
// SELinux type. What a type that the pod names may do is not known.
func ConfinedUser(pod *corev1.Pod, claim string) (container string, found bool) {
	podOptions := ptr.Deref(pod.Spec.SecurityContext, corev1.PodSecurityContext{}).SELinuxOptions
	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		own := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
		options := cmp.Or(own.SELinuxOptions, podOptions, &corev1.SELinuxOptions{})
		if !ptr.Deref(own.Privileged, false) && options.Type == "" && uses(pod, c, claim) {
			return c.Name, true
		}
	}
	return "", false
}

func uses(pod *corev1.Pod, c corev1.Container, claim string) bool {
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil && extended.ResourceClaimName == claim {
		return slices.ContainsFunc(extended.RequestMappings, func(m corev1.ContainerExtendedResourceRequest) bool { return m.ContainerName == c.Name })
	}

	return slices.ContainsFunc(pod.Spec.ResourceClaims, func(entry corev1.PodResourceClaim) bool {
		// The only error is for a claim that does not exist yet, which is another one.
		name, _, _ := resourceclaim.Name(pod, &entry)
		return ptr.Deref(name, "") == claim && slices.ContainsFunc(c.Resources.Claims, func(used corev1.ResourceClaim) bool { return used.Name == entry.Name })
	})
}
