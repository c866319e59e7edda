package chartpod

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// SettleTime is how long a container that was restarted must run before it counts as recovered.
// A crash loop is ready for a moment after each restart.
const SettleTime = 2 * time.Minute

// WhyNotRunning is empty if the container is ready in one of pods, which are the daemon's pods on the node.
// kubectl begins the command that it advises.
func WhyNotRunning(node *corev1.Node, pods []*corev1.Pod, container, kubectl string) string {
	if !podstatus.NodeReady(node) {
		return "the Node is not ready; see whether its kubelet runs and reaches the API server"
	}
	var reasons []string
	for _, pod := range pods {
		state := "not ready"
		for _, c := range pod.Status.ContainerStatuses {
			switch {
			case c.Name != container:
			case c.Ready:
				return ""
			case c.State.Waiting != nil:
				state = "in " + c.State.Waiting.Reason
			}
		}
		reasons = append(reasons, fmt.Sprintf("its pod is %s; see %s describe pod -n %s %s", state, kubectl, pod.Namespace, pod.Name))
	}
	if len(reasons) == 0 {
		return "it has no pod on the node; see the Events of its DaemonSet and of pending pods"
	}
	return slices.Min(reasons)
}

// shortRun is the longest run between two exits that are taken for one fault. It is longer than the
// ten minutes after which the chart's probes end a container.
const shortRun = 15 * time.Minute

// Crashing reports whether a container of the pod has exited twice in a row, and has not run for
// [SettleTime] since. One exit is normal after a reboot or a change of the NVIDIA driver. The exit code
// says nothing, because a plugin that a probe ends also exits with 0.
func Crashing(pod *corev1.Pod, now time.Time) bool {
	return slices.ContainsFunc(pod.Status.ContainerStatuses, func(c corev1.ContainerStatus) bool {
		return exitedAgain(c) && !readyFor(c, SettleTime, now)
	})
}

// exitedAgain reports whether a container's last run both followed an exit and ended soon.
func exitedAgain(c corev1.ContainerStatus) bool {
	// RestartCount grows only when the next run starts.
	exits := c.RestartCount
	lastRun := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	if c.State.Running == nil && lastRun != nil {
		exits++
	}

	// A container that could not be started has no time of start.
	wasShort := lastRun == nil || lastRun.StartedAt.Unix() <= 0 || lastRun.FinishedAt.Sub(lastRun.StartedAt.Time) < shortRun
	return exits > 1 && wasShort
}

// Stable reports whether all containers of the pod are ready, have run for some time and are not crashing.
func Stable(pod *corev1.Pod, atLeast time.Duration, now time.Time) bool {
	statuses := pod.Status.ContainerStatuses
	return len(statuses) > 0 && !Crashing(pod, now) &&
		!slices.ContainsFunc(statuses, func(c corev1.ContainerStatus) bool { return !readyFor(c, atLeast, now) })
}

func readyFor(c corev1.ContainerStatus, atLeast time.Duration, now time.Time) bool {
	return c.Ready && c.State.Running != nil && now.Sub(c.State.Running.StartedAt.Time) >= atLeast
}

// Trial is how long the chart lets a plugin stay unready after a takeover. It is zero for other pods.
func Trial(pod *corev1.PodSpec) (length time.Duration) {
	for _, variable := range Program(pod).Env {
		// A plugin whose variable is invalid exits with an error, so it has no trial.
		if parsed, err := time.ParseDuration(variable.Value); variable.Name == "UPDATE_TRIAL" && err == nil {
			length = parsed
		}
	}
	return length
}
