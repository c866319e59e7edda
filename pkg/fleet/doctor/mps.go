package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// checkMPS adds a warning for each container that has run since before its pod's Event MPSDaemonEnded.
func (c *cluster) checkMPS(ctx context.Context) (found Findings, _ error) {
	events, err := c.Client.CoreV1().Events("").List(ctx, metav1.ListOptions{FieldSelector: "reason=MPSDaemonEnded"})
	if err != nil {
		return found, err
	}

	for _, event := range events.Items {
		// A tenant can write an Event about any pod, but only in its own namespace.
		pod, err := c.Client.CoreV1().Pods(event.Namespace).Get(ctx, event.InvolvedObject.Name, metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return found, err
		}

		// A later pod of the same name has started its containers after the Event.
		for _, name := range gpuContainersSince(pod, event.LastTimestamp.Time) {
			line := fmt.Sprintf("MPSDaemonEnded: container %s of pod %s/%s has lost its MPS daemon, so its work on the GPU has failed or runs without limits; restart the pod", name, pod.Namespace, pod.Name)
			if !slices.Contains(found.NodeWarnings[pod.Spec.NodeName], line) {
				found.warnOfNode(pod.Spec.NodeName, line)
			}
		}
	}
	return found, nil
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
