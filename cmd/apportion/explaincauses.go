package main

import (
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceclaim"

	"apportion.dev/apportion/internal/protocol/gpurequest"
	"apportion.dev/apportion/internal/protocol/kubescheduler"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// This file has the causes that the planner cannot see, because they lie outside kube-scheduler.

// ownScheduler names a pod's scheduler as the likely cause. It is empty for kube-scheduler.
func ownScheduler(pod *corev1.Pod, in *simulate.Input) string {
	if kubescheduler.Of(in.Classes...).Schedules(pod) {
		return ""
	}
	return fmt.Sprintf("the pod has its own scheduler, %q, which must run and support DRA as kube-scheduler 1.36 does. "+
		"Remove spec.schedulerName; in JupyterHub's chart, set scheduling.userScheduler.enabled=false", pod.Spec.SchedulerName)
}

// claimCreationTime is far more than the claim controller needs for a first attempt.
const claimCreationTime = 10 * time.Second

// awaitedRetry recognizes a stored pod for which the claim controller has failed to create a claim.
func awaitedRetry(pod *corev1.Pod, now time.Time) string {
	missing := slices.ContainsFunc(pod.Spec.ResourceClaims, func(claim corev1.PodResourceClaim) bool {
		_, _, err := resourceclaim.Name(pod, &claim)
		return err != nil
	})
	if !missing || pod.CreationTimestamp.IsZero() || now.Sub(pod.CreationTimestamp.Time) < claimCreationTime {
		return ""
	}
	return fmt.Sprintf("the pod's ResourceClaim has not been created. After a failure, such as a full quota, Kubernetes' claim controller waits up to 17 minutes for its next retry. "+
		"To retry now, run `kubectl annotate pod -n %s %s --overwrite apportion.dev/retry=%d`", pod.Namespace, pod.Name, now.Unix())
}

// boundPodProblem says why a pod on a node lacks its GPUs, or has too many. It is empty if nothing is known.
func boundPodProblem(pod *corev1.Pod, in *simulate.Input) (string, error) {
	for _, claim := range pod.Spec.ResourceClaims {
		name, _, notCreated := resourceclaim.Name(pod, &claim)
		allocated := notCreated == nil && (name == nil || slices.ContainsFunc(in.Claims, func(c *resourceapi.ResourceClaim) bool {
			return c.Namespace == pod.Namespace && c.Name == *name && c.Status.Allocation != nil
		}))
		if cause := ownScheduler(pod, in); cause != "" && !allocated && pod.Status.Phase == corev1.PodPending {
			return "it cannot start, because its claim was not allocated: " + cause, nil
		}
	}

	installation, err := gpurequest.Find("", in.Classes)
	if installation == nil {
		return "", err
	}
	return installation.Leftover(pod), nil
}
