// Package podstatus reads the status of a pod.
package podstatus

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Ended says whether all containers of a pod have terminated for good.
func Ended(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

// Ready says whether a pod's Ready condition is true.
func Ready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// Unready says whether a pod has a Ready condition that is not true. A pod from a file has none, and is
// neither ready nor unready.
func Unready(pod *corev1.Pod) bool {
	return slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status != corev1.ConditionTrue
	})
}

// NodeReady reports whether a node's kubelet reports, so that the status of its pods is current.
func NodeReady(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// Replaceable reports whether deleting a pod loses no work, and yields a new pod with other devices.
// A claim that the pod names keeps its devices, since the new pod reserves it before the old pod is gone.
func Replaceable(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	runs := slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return s.State.Running != nil })
	namesClaim := slices.ContainsFunc(pod.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool { return c.ResourceClaimName != nil })

	return metav1.GetControllerOfNoCopy(pod) != nil && !runs && !namesClaim
}

// refusalReasons are those of the kubelet, containerd and cri-dockerd for a container that never ran.
var refusalReasons = []string{"CreateContainerError", "RunContainerError", "StartError", "ContainerCannotRun"}

// preamble is what the kubelet, the kubelet plugin, containerd and runc put before the cause of a failure.
var preamble = regexp.MustCompile(`^(([Ff]ailed to )?prepare dynamic resources: |NodePrepareResources( failed for ResourceClaim \S+)?: |prepare claim \S+: |` +
	`rpc error: code = \w+ desc = |error killing pod: |failed to create (containerd|shim) task: |OCI runtime create failed: |runc create failed: |` +
	`unable to start container process: |error during container init: )+`)

// Cause is a message about a pod without its preamble.
func Cause(message string) string { return preamble.ReplaceAllString(message, "") }

// RuntimeRefusal quotes why the container runtime has refused one of a pod's containers, or the kubelet
// for a lost claim. It is empty if neither has refused one, or if the container has run since.
func RuntimeRefusal(pod *corev1.Pod) string {
	const format = "the container runtime refused container %s: %.1500q"
	for _, status := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if waiting := status.State.Waiting; waiting != nil && slices.Contains(refusalReasons, waiting.Reason) {
			return fmt.Sprintf(format, status.Name, Cause(waiting.Message))
		}

		// The same reason also stands for a missing Secret, and no field tells the two apart.
		if waiting := status.State.Waiting; waiting != nil && waiting.Reason == "CreateContainerConfigError" && strings.Contains(waiting.Message, "unable to get claim info") {
			return fmt.Sprintf("the kubelet refused container %s: %.1500q", status.Name, waiting.Message)
		}

		// During the kubelet's back-off, only the last state has the message.
		end := cmp.Or(status.State.Terminated, status.LastTerminationState.Terminated)
		if status.State.Running == nil && end != nil && slices.Contains(refusalReasons, end.Reason) {
			return fmt.Sprintf(format, status.Name, Cause(end.Message))
		}
	}
	return ""
}
