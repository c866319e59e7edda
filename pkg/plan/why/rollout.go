package why

import (
	"context"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/internal/util/podstatus"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// revisionOf returns a pod's Deployment and the hash of its template, which make up its ReplicaSet's name.
func revisionOf(pod *corev1.Pod) (deployment, hash string) {
	owner := metav1.GetControllerOfNoCopy(pod)
	hash = pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]
	if owner == nil || owner.Kind != "ReplicaSet" || hash == "" {
		return "", ""
	}
	return strings.TrimSuffix(owner.Name, "-"+hash), hash
}

// predecessor names an old pod of a rolling update that waits for itself: the pod would fit without
// the old ones, and none of them is terminating. It is empty for any other pod.
func predecessor(ctx context.Context, in *simulate.Input, options simulate.Options, pod *corev1.Pod) (string, error) {
	deployment, hash := revisionOf(pod)
	if deployment == "" {
		return "", nil
	}

	without := *in
	without.Pods = slices.Clone(in.Pods)
	without.InstanceTypes = nil
	oldOn := map[string]string{}
	for i, other := range in.Pods {
		of, revision := revisionOf(other)
		if other.Namespace != pod.Namespace || of != deployment || revision == hash || other.Spec.NodeName == "" || podstatus.Ended(other) {
			continue
		}
		if other.DeletionTimestamp != nil {
			return "", nil
		}
		without.Pods[i] = other.DeepCopy()
		without.Pods[i].DeletionTimestamp = &metav1.Time{}
		oldOn[other.Spec.NodeName] = max(oldOn[other.Spec.NodeName], other.Name)
	}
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
	return "Set `maxSurge: 0` and `maxUnavailable: 1` in its Deployment's strategy: the old pod " + a.Predecessor + " holds the GPU until this pod is ready."
}
