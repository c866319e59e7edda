package podstatus

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"
)

// ClaimsOf returns the names of the ResourceClaims of which a container of the pod gets devices.
func ClaimsOf(pod *corev1.Pod, container corev1.Container) []string {
	var names []string
	for _, entry := range pod.Spec.ResourceClaims {
		// The only error is for a claim that does not exist yet.
		name, _, _ := resourceclaim.Name(pod, &entry)
		isUsed := slices.ContainsFunc(container.Resources.Claims, func(used corev1.ResourceClaim) bool { return used.Name == entry.Name })
		if name != nil && isUsed {
			names = append(names, *name)
		}
	}

	extended := pod.Status.ExtendedResourceClaimStatus
	isMapped := func(m corev1.ContainerExtendedResourceRequest) bool { return m.ContainerName == container.Name }
	if extended != nil && slices.ContainsFunc(extended.RequestMappings, isMapped) {
		names = append(names, extended.ResourceClaimName)
	}
	return names
}
