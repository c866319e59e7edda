package ownership

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// stateOf says which state a pod is in. The kubelet ends a pod only when all its containers
// have ended.
func stateOf(pod *corev1.Pod) PodState {
	switch {
	case HasEnded(pod):
		return Gone
	case pod.DeletionTimestamp != nil:
		return Terminating
	case hasStarted(pod):
		return Running
	}
	return Waiting
}

// HasEnded says whether a pod has ended for good.
func HasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// hasStarted says whether a container of the pod has ever started.
func hasStarted(pod *corev1.Pod) bool {
	if pod.Status.Phase == corev1.PodRunning {
		return true
	}
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses, pod.Status.EphemeralContainerStatuses} {
		for i := range statuses {
			if containerHasStarted(&statuses[i]) {
				return true
			}
		}
	}
	return false
}

func containerHasStarted(s *corev1.ContainerStatus) bool {
	return s.State.Running != nil || s.RestartCount > 0 || ran(s.State.Terminated) || ran(s.LastTerminationState.Terminated)
}

// ran says whether a container that has ended did start: one that the runtime could not
// start has the Unix epoch as its start.
func ran(end *corev1.ContainerStateTerminated) bool {
	return end != nil && end.StartedAt.Unix() > 0
}

// containersOf are the pod's containers that use a request of a claim: init containers
// and sidecars, regular ones, ephemeral ones. The API does not let ephemeral containers use
// claims yet.
func containersOf(pod *corev1.Pod, claim, request string) []Container {
	request, _, _ = strings.Cut(request, "/")
	u := uses{request: request, entries: map[string]bool{}, containers: map[string]bool{}}
	u.find(pod, claim)
	var containers []Container
	add := func(kind ContainerKind, c *corev1.Container, statuses []corev1.ContainerStatus) {
		if !u.by(c.Name, c.Resources.Claims) {
			return
		}
		container := Container{Name: c.Name, Kind: kind}
		if i := slices.IndexFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == c.Name }); i >= 0 {
			container.Started = containerHasStarted(&statuses[i])
			if statuses[i].State.Running != nil {
				_, container.ID, _ = strings.Cut(statuses[i].ContainerID, "://")
			}
		}
		containers = append(containers, container)
	}
	for i := range pod.Spec.InitContainers {
		c, kind := &pod.Spec.InitContainers[i], InitContainer
		if c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			kind = Sidecar
		}
		add(kind, c, pod.Status.InitContainerStatuses)
	}
	for i := range pod.Spec.Containers {
		add(RegularContainer, &pod.Spec.Containers[i], pod.Status.ContainerStatuses)
	}
	for i := range pod.Spec.EphemeralContainers {
		c := corev1.Container(pod.Spec.EphemeralContainers[i].EphemeralContainerCommon)
		add(EphemeralContainer, &c, pod.Status.EphemeralContainerStatuses)
	}
	return containers
}

// Present are the consumers that are not gone, or all if all are: the device is still
// theirs until its claim is unprepared.
func Present(consumers []Consumer) []Consumer {
	there := slices.DeleteFunc(slices.Clone(consumers), func(c Consumer) bool { return c.State == Gone })
	if len(there) == 0 {
		return consumers
	}
	return there
}
