package kubebugs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/version"

	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

const (
	// FinishedSelector is the field selector of the pods that have finished.
	FinishedSelector = "status.phase!=Pending,status.phase!=Running,status.phase!=Unknown"
	// FinishedRemedy ends the cycle of [FinishedPods].
	FinishedRemedy = "Delete the finished pods, and set ttlSecondsAfterFinished in Jobs."
)

// FinishedPods counts finished pods with claim templates, by namespace. Before 1.38, Kubernetes' claim
// controller creates and deletes a claim for each of them, again and again unless its cache of claims
// holds them all (pull request 141276).
type FinishedPods map[string]int

// Add counts a pod if it has finished and has a claim template.
func (f FinishedPods) Add(pod *corev1.Pod) {
	templated := slices.ContainsFunc(pod.Spec.ResourceClaims, func(c corev1.PodResourceClaim) bool { return c.ResourceClaimTemplateName != nil })
	if templated && podstatus.Ended(pod) && pod.DeletionTimestamp == nil {
		f[pod.Namespace]++
	}
}

// FinishedAmong is the warning about some pods with its remedy, or empty.
func FinishedAmong(pods []*corev1.Pod, release string) string {
	finished := FinishedPods{}
	for _, pod := range pods {
		finished.Add(pod)
	}

	if warning := finished.Warning(release); warning != "" {
		return warning + " " + FinishedRemedy
	}
	return ""
}

// ClaimCache is the size of that cache in a release. It is 0 if the release is unknown or lacks the bug.
func ClaimCache(release string) int {
	parsed, err := version.ParseGeneric(release)
	switch {
	case err != nil || parsed.Major() != 1 || parsed.Minor() >= 38:
		return 0
	case parsed.Minor() == 37:
		return 1000
	}
	return 100
}

// Warning is a sentence that names the namespaces with the most pods. It is empty until the pods fill
// half of the cache, which other claims use too.
func (f FinishedPods) Warning(release string) string {
	total := 0
	var namespaces []string
	for _, name := range slices.SortedFunc(maps.Keys(f), func(a, b string) int { return cmp.Or(f[b]-f[a], cmp.Compare(a, b)) }) {
		total += f[name]
		namespaces = append(namespaces, fmt.Sprintf("%d in namespace %s", f[name], name))
	}

	cache := ClaimCache(release)
	if cache == 0 || total < cache/2 {
		return ""
	}
	return fmt.Sprintf("%d finished pods have claim templates (%s). From about %d such pods, this version of Kubernetes creates and deletes their claims without end, "+
		"and every new claim in the cluster can wait for minutes.", total, display.Some(namespaces, 5), cache)
}
