package kubebugs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// AbandonedPods has the abandoned pods with claims, by their node. Kubernetes' quotas have stopped
// counting these pods, but count their claims until the pods are gone.
type AbandonedPods map[string][]*corev1.Pod

// Add notes a pod if it is one of those.
func (d AbandonedPods) Add(pod *corev1.Pod, now time.Time) {
	hasClaims := len(pod.Spec.ResourceClaims) > 0 || pod.Status.ExtendedResourceClaimStatus != nil
	if hasClaims && podstatus.Abandoned(pod, now) {
		d[pod.Spec.NodeName] = append(d[pod.Spec.NodeName], pod)
	}
}

// Advice has two sentences, without the last period, for each node whose pods take room in one of the
// quotas. On a node that is known to be ready, something else keeps a pod from ending.
// kubectl is that program with its flags.
func (d AbandonedPods) Advice(quotas []*corev1.ResourceQuota, nodes []*corev1.Node, kubectl string) (advice []string) {
	limited := map[string]bool{}
	for _, quota := range quotas {
		for key := range quota.Spec.Hard {
			if countsClaims(string(key)) {
				limited[quota.Namespace] = true
			}
		}
	}

	for _, name := range slices.Sorted(maps.Keys(d)) {
		var pods []string
		for _, pod := range d[name] {
			if limited[pod.Namespace] {
				pods = append(pods, pod.Namespace+"/"+pod.Name)
			}
		}
		ready := slices.ContainsFunc(nodes, func(node *corev1.Node) bool { return node.Name == name && podstatus.NodeReady(node) })
		if len(pods) == 0 || ready {
			continue
		}

		slices.Sort(pods)
		advice = append(advice, fmt.Sprintf("Kubernetes' quotas still count the claims of deleted pods on node %s, which seems to be dead: %s. "+
			"Only if that machine is off, an administrator can free them with `%s taint node %[1]s %[4]s=nodeshutdown:NoExecute`",
			name, display.Some(pods, 3), kubectl, corev1.TaintNodeOutOfService))
	}
	return advice
}

func countsClaims(key string) bool {
	return strings.HasSuffix(key, corev1.ResourceClaimsPerClass) || key == "count/resourceclaims.resource.k8s.io" ||
		(strings.HasPrefix(key, corev1.DefaultResourceRequestsPrefix) && strings.Contains(key, "/"))
}
