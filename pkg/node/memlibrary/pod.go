package memlibrary

import (
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// CheckPod fails unless a request of a pod's generated claim is the only device request of each
// container that uses it. The library would apply its limit to any other GPU of the container too.
func CheckPod(pod *corev1.Pod, claim, request string) error {
	i := slices.IndexFunc(pod.Status.ResourceClaimStatuses, func(s corev1.PodResourceClaimStatus) bool { return ptr.Deref(s.ResourceClaimName, "") == claim })
	if i < 0 {
		return errors.New("the claim was not generated for its pod")
	}
	only := corev1.ResourceClaim{Name: pod.Status.ResourceClaimStatuses[i].Name, Request: request}
	extended := ptr.Deref(pod.Status.ExtendedResourceClaimStatus, corev1.PodExtendedResourceClaimStatus{}).RequestMappings

	for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		hasOthers := len(c.Resources.Claims) > 1 || slices.ContainsFunc(extended, func(m corev1.ContainerExtendedResourceRequest) bool { return m.ContainerName == c.Name })
		hasWholeClaim := slices.Contains(c.Resources.Claims, corev1.ResourceClaim{Name: only.Name})
		if hasWholeClaim || hasOthers && slices.Contains(c.Resources.Claims, only) {
			return fmt.Errorf("container %s requests other devices too", c.Name)
		}
	}
	return nil
}
