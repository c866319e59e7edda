package gpupods

import (
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/util/podstatus"
)

// symptom is how a pod's status shows that the pod cannot start or end. The kubelet prepares a pod's
// claims before it creates the sandbox, and unprepares them between removing the sandbox and ending the pod.
type symptom int

const (
	none symptom = iota
	// noSandbox is that of a pod that should run.
	noSandbox
	// containerRefused means that the container runtime does not start a container.
	containerRefused
	// notStopped is that of a pod that should have ended, and still has its sandbox.
	notStopped
	// notReleased is that of a pod that should have ended, and has no sandbox.
	notReleased
)

// symptomOf goes by the pod's status, which a tenant cannot write. The time can be in the future.
func symptomOf(pod *corev1.Pod) (_ symptom, since time.Time) {
	if pod.Spec.NodeName == "" || podstatus.Ended(pod) {
		return none, since
	}

	withoutSandbox := falseSince(pod, corev1.PodReadyToStartContainers)
	began, due := ending(pod)
	switch {
	case !began.IsZero() && !withoutSandbox.IsZero():
		return notReleased, latest(began, withoutSandbox)
	case !began.IsZero():
		return notStopped, due
	case !withoutSandbox.IsZero():
		return noSandbox, withoutSandbox
	}

	unready := falseSince(pod, corev1.ContainersReady)
	if refusal := podstatus.RefusalOf(pod); refusal != nil && !refusal.IsWrongCommand() && !unready.IsZero() {
		return containerRefused, unready
	}
	return none, since
}

// falseSince is zero unless the condition is false.
func falseSince(pod *corev1.Pod, condition corev1.PodConditionType) time.Time {
	for _, c := range pod.Status.Conditions {
		if c.Type == condition && c.Status == corev1.ConditionFalse {
			return c.LastTransitionTime.Time
		}
	}
	return time.Time{}
}

// ending returns when a pod was deleted or finished its work, and when its grace period ends. Both
// are zero for a pod that should run.
func ending(pod *corev1.Pod) (began, due time.Time) {
	if deleted := pod.DeletionTimestamp; deleted != nil {
		return deleted.Add(-seconds(pod.DeletionGracePeriodSeconds)), deleted.Time
	}
	if began = finishedAt(pod); !began.IsZero() {
		due = began.Add(seconds(pod.Spec.TerminationGracePeriodSeconds))
	}
	return began, due
}

// finishedAt is when the last container ended. It is zero if one still runs or will be restarted.
func finishedAt(pod *corev1.Pod) (last time.Time) {
	policy := pod.Spec.RestartPolicy
	for _, status := range pod.Status.InitContainerStatuses {
		if end := status.State.Terminated; end != nil && end.ExitCode != 0 && policy == corev1.RestartPolicyNever && !isSidecar(pod, status.Name) {
			return end.FinishedAt.Time
		}
	}

	for _, status := range pod.Status.ContainerStatuses {
		end := status.State.Terminated
		if end == nil || policy == corev1.RestartPolicyAlways || (policy == corev1.RestartPolicyOnFailure && end.ExitCode != 0) {
			return time.Time{}
		}
		last = latest(last, end.FinishedAt.Time)
	}
	return last
}

func isSidecar(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool {
		return c.Name == name && ptr.Deref(c.RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
	})
}

func seconds(n *int64) time.Duration { return time.Duration(ptr.Deref(n, 0)) * time.Second }

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }
