package why

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// podState is how a pod that has a node is doing now. The states after notReady are trouble.
type podState int

const (
	// A pod also works if it has succeeded, or ends because it was deleted.
	works podState = iota
	starting
	notReady
	cannotStart
	restarting
	failed
)

const (
	// steadyTime is how long a container must run before the kubelet forgets its earlier restarts.
	steadyTime = 10 * time.Minute
	// sandboxTime is how long a pod with a Warning may lack its sandbox, and still count as starting.
	sandboxTime = time.Minute
	oomKilled   = "OOMKilled"
)

// ordinaryWaits are the reasons of a container that waits without an error of its own start.
var ordinaryWaits = []string{"", "ContainerCreating", "PodInitializing", "CrashLoopBackOff", "RestartingAllContainers"}

// stateOf judges by the pod's status. Of its Events, it only matters whether there is a Warning.
func stateOf(pod *corev1.Pod, events []*corev1.Event, now time.Time) podState {
	containers := containersOf(pod)
	since, lacksSandbox := withoutSandbox(pod)
	isWarning := func(e *corev1.Event) bool { return e.Type == corev1.EventTypeWarning && !lastSeen(e).Before(since) }

	switch {
	case pod.Status.Phase == corev1.PodSucceeded || pod.DeletionTimestamp != nil:
		return works
	case pod.Status.Phase == corev1.PodFailed:
		return failed
	case slices.ContainsFunc(containers, waitsWithError), lacksSandbox && now.Sub(since) >= sandboxTime && slices.ContainsFunc(events, isWarning):
		return cannotStart
	case slices.ContainsFunc(containers, func(c corev1.ContainerStatus) bool { return keepsRestarting(c, now) }):
		return restarting
	case slices.ContainsFunc(containers, func(c corev1.ContainerStatus) bool { return failureOf(c, now) != nil }):
		return failed
	case pod.Status.Phase == corev1.PodPending || lacksSandbox:
		return starting
	case podstatus.Unready(pod):
		return notReady
	}
	return works
}

// withoutSandbox says since when a pod waits for its sandbox. After a reboot, a Running pod does so too.
func withoutSandbox(pod *corev1.Pod) (since time.Time, lacks bool) {
	since, lacks = pod.CreationTimestamp.Time, podstatus.AwaitsSandbox(pod)
	for _, c := range pod.Status.Conditions {
		isLack := c.Type == corev1.PodReadyToStartContainers && c.Status == corev1.ConditionFalse
		began := c.Type == corev1.PodScheduled || isLack && pod.Status.Phase == corev1.PodRunning
		if began && c.LastTransitionTime.After(since) {
			since = c.LastTransitionTime.Time
		}
		lacks = lacks || isLack
	}
	return since, lacks
}

// containersOf leaves out the containers that have done their work. It is empty for a pod that has
// succeeded or is deleted, because the kubelet ends its containers with a signal. It ends sidecars like
// that after a failure too, so those come last.
func containersOf(pod *corev1.Pod) []corev1.ContainerStatus {
	if pod.Status.Phase == corev1.PodSucceeded || pod.DeletionTimestamp != nil {
		return nil
	}

	return slices.DeleteFunc(slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses), func(c corev1.ContainerStatus) bool {
		restarts := pod.Spec.RestartPolicy == corev1.RestartPolicyAlways
		if i := slices.IndexFunc(pod.Spec.InitContainers, func(init corev1.Container) bool { return init.Name == c.Name }); i >= 0 {
			restarts = pod.Spec.InitContainers[i].RestartPolicy != nil
		}
		return c.State.Terminated != nil && c.State.Terminated.ExitCode == 0 && !restarts
	})
}

func waitsWithError(c corev1.ContainerStatus) bool {
	return c.State.Waiting != nil && !slices.Contains(ordinaryWaits, c.State.Waiting.Reason)
}

func keepsRestarting(c corev1.ContainerStatus, now time.Time) bool {
	end := c.LastTerminationState.Terminated
	return c.RestartCount > 1 && end != nil && end.FinishedAt.Sub(end.StartedAt.Time) < steadyTime && now.Sub(end.FinishedAt.Time) < steadyTime
}

// failureOf returns how a container has ended, if that was an error from which it has not recovered.
func failureOf(c corev1.ContainerStatus, now time.Time) *corev1.ContainerStateTerminated {
	end := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	hasRecovered := (c.Ready || c.State.Running != nil) && !keepsRestarting(c, now)
	if end == nil || end.ExitCode == 0 || hasRecovered {
		return nil
	}
	return end
}

// firstFailure returns a container that has failed, and how. One that ran out of RAM comes first, as the
// others may have failed for want of it.
func firstFailure(pod *corev1.Pod, now time.Time) (container string, failure *corev1.ContainerStateTerminated) {
	for _, c := range containersOf(pod) {
		if end := failureOf(c, now); end != nil && (failure == nil || end.Reason == oomKilled) {
			container, failure = c.Name, end
		}
	}
	return container, failure
}
