package snapshot

import (
	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
)

// DefaultRequests defaults missing requests as the API server does: a container's to its limits, and
// those of a pod with limits of its own to its containers' requests, or else to these limits.
func DefaultRequests(pod *corev1.Pod) {
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			for name := range containers[i].Resources.Limits {
				defaultRequest(&containers[i].Resources, name, containers[i].Resources.Limits)
			}
		}
	}
	own := pod.Spec.Resources
	if own == nil || len(own.Limits) == 0 {
		return
	}
	sums := resourcehelper.AggregateContainerRequests(noderesources.BoundedPod(pod), resourcehelper.PodResourcesOptions{})
	// Of huge pages, which cannot be overcommitted, the request is always the limit.
	for _, name := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory} {
		defaultRequest(own, name, sums)
	}
	for name := range own.Limits {
		if resourcehelper.IsSupportedPodLevelResource(name) {
			defaultRequest(own, name, own.Limits)
		}
	}
}

// defaultRequest takes a missing request from a list, if that has it.
func defaultRequest(resources *corev1.ResourceRequirements, name corev1.ResourceName, from corev1.ResourceList) {
	amount, found := from[name]
	if _, requested := resources.Requests[name]; requested || !found {
		return
	}
	if resources.Requests == nil {
		resources.Requests = corev1.ResourceList{}
	}
	resources.Requests[name] = amount.DeepCopy()
}
