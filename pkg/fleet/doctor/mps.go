package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// checkMPS adds a warning for each container that has run since before its pod's Event MPSDaemonEnded.
func (c *cluster) checkMPS(ctx context.Context) (found Findings, _ error) {
	err := c.eachPodEvent(ctx, "MPSDaemonEnded", func(event *corev1.Event, pod *corev1.Pod) {
		// A later pod of the same name has started its containers after the Event.
		for _, name := range gpuContainersSince(pod, event.LastTimestamp.Time) {
			line := fmt.Sprintf("MPSDaemonEnded: container %s of pod %s/%s has lost its MPS daemon, so its work on the GPU has failed or runs without limits; restart the pod", name, pod.Namespace, pod.Name)
			if !slices.Contains(found.NodeWarnings[pod.Spec.NodeName], line) {
				found.warnOfNode(pod.Spec.NodeName, line)
			}
		}
	})
	return found, err
}

// gpuContainersSince names the containers with claims that have been running since before a time.
func gpuContainersSince(pod *corev1.Pod, since time.Time) (names []string) {
	hasClaim := map[string]bool{}
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		hasClaim[container.Name] = len(container.Resources.Claims) > 0
	}
	if extended := pod.Status.ExtendedResourceClaimStatus; extended != nil {
		for _, mapping := range extended.RequestMappings {
			hasClaim[mapping.ContainerName] = true
		}
	}

	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if running := status.State.Running; hasClaim[status.Name] && running != nil && running.StartedAt.Time.Before(since) {
			names = append(names, status.Name)
		}
	}
	return names
}
