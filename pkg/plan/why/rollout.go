package why

import (
	"context"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/podstatus"
	"apportion.dev/apportion/pkg/util/workload"
)

// withoutOldPods returns the input as it would be once the old pods of a pod's Deployment have ended, and
// one of those pods for each node. That is none if one of them is terminating already.
func withoutOldPods(in *simulate.Input, pod *corev1.Pod) (without simulate.Input, oldOn map[string]string) {
	without = *in
	without.Pods = slices.Clone(in.Pods)
	without.InstanceTypes = nil
	oldOn = map[string]string{}
	old := map[types.UID]bool{}

	const hash = appsv1.DefaultDeploymentUniqueLabelKey
	deployment := workload.DeploymentOf(pod)
	for i, other := range in.Pods {
		isSibling := deployment != "" && other.Namespace == pod.Namespace && workload.DeploymentOf(other) == deployment
		if !isSibling || other.Labels[hash] == pod.Labels[hash] || other.Spec.NodeName == "" || podstatus.Ended(other) {
			continue
		}
		if other.DeletionTimestamp != nil {
			return without, nil
		}
		without.Pods[i] = other.DeepCopy()
		without.Pods[i].DeletionTimestamp = &metav1.Time{}
		oldOn[other.Spec.NodeName] = max(oldOn[other.Spec.NodeName], other.Name)
		old[other.UID] = true
	}

	// A quota counts a claim until it is deleted.
	without.Claims = slices.DeleteFunc(slices.Clone(in.Claims), func(claim *resourceapi.ResourceClaim) bool {
		owner := metav1.GetControllerOfNoCopy(claim)
		return owner != nil && old[owner.UID]
	})
	return without, oldOn
}

// predecessor names an old pod of a rolling update that waits for itself: the pod would fit without
// the old ones, and none of them is terminating. It is empty for any other pod.
func predecessor(ctx context.Context, in *simulate.Input, options simulate.Options, pod *corev1.Pod) (string, error) {
	without, oldOn := withoutOldPods(in, pod)
	if len(oldOn) == 0 {
		return "", nil
	}

	options.KeepTerminating = false
	all, err := simulate.Explain(ctx, &without, options, pod)
	if err != nil {
		return "", err
	}
	for _, node := range all[0].Nodes {
		if node.Fits && oldOn[node.Name] != "" {
			return oldOn[node.Name], nil
		}
	}
	return "", nil
}

func (a *Answer) rolloutText() string {
	if a.Predecessor == "" {
		return ""
	}
	return rolloutAdvice(a.deployment, a.Predecessor, "GPU")
}

// rolloutAdvice is about a GPU or a quota that an old pod holds. The Deployment is nil if it is not known.
func rolloutAdvice(deployment *appsv1.Deployment, predecessor, held string) string {
	advice := "Set `maxSurge: 0` and `maxUnavailable: 1` in its Deployment's strategy: the old pod " + predecessor + " holds the " + held + " until this pod is ready."
	if deployment == nil {
		return advice + " If it has those settings already, other pods have taken the room."
	}

	if update := deployment.Spec.Strategy.RollingUpdate; update == nil || update.MaxSurge == nil || strings.TrimSuffix(update.MaxSurge.String(), "%") != "0" {
		return advice
	}
	remedy := "Give the Deployment a higher priority than theirs"
	if held == "quota" {
		remedy = "Raise the quota, or scale those pods down"
	}
	return "Other pods have taken the room that an old pod of its Deployment gave up for it. " + remedy + "."
}
