// Package quota says what ResourceQuotas would refuse, by the evaluators in pkg/quota/v1 of Kubernetes.
// It goes by their status, as the API server does.
package quota

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const claimCount = "count/resourceclaims.resource.k8s.io"

// Usage is how much claims take of each resource that a quota can limit.
type Usage map[corev1.ResourceName]int64

// AddClaim counts a claim. extendedOf returns the extended resource of a class, if it has one. Of
// those, what the pod requests was charged with the pod.
func (u Usage) AddClaim(claim *resourceapi.ResourceClaim, extendedOf func(class string) string, charged corev1.ResourceList) {
	u[claimCount]++
	devices := map[string]int64{}
	for i := range claim.Spec.Devices.Requests {
		most := map[string]int64{}
		for _, r := range deviceset.Alternatives(&claim.Spec.Devices.Requests[i]) {
			count := max(r.Count, 1)
			if r.AllocationMode == resourceapi.DeviceAllocationModeAll {
				count = resourceapi.AllocationResultsMaxSize
			}
			most[r.DeviceClassName] = max(most[r.DeviceClassName], count)
		}
		for class, count := range most {
			devices[class] += count
		}
	}
	for class, count := range devices {
		u[corev1.ResourceName(class+corev1.ResourceClaimsPerClass)] += count
		if extended := corev1.ResourceName(extendedOf(class)); extended != "" {
			for _, name := range []corev1.ResourceName{extended, corev1.ResourceName(resourceapi.ResourceDeviceClassPrefix + class)} {
				u[corev1.DefaultResourceRequestsPrefix+name] += max(0, count-new(charged[name]).Value())
			}
		}
	}
}

// Refusal says which quota of a namespace has no room for more claims; empty if all have.
func Refusal(quotas []*corev1.ResourceQuota, namespace string, more Usage) string {
	for _, q := range quotas {
		if q.Namespace != namespace || scoped(q) { // No scope has claims.
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(more)) {
			hard, limited := q.Status.Hard[name]
			if used := q.Status.Used[name]; limited && more[name] > 0 && used.Value()+more[name] > hard.Value() {
				return fmt.Sprintf("ResourceQuota %s allows %s of %s, with %s used and %d more needed", q.Name, &hard, name, &used, more[name])
			}
		}
	}
	return ""
}

func scoped(q *corev1.ResourceQuota) bool {
	return len(q.Spec.Scopes) > 0 || q.Spec.ScopeSelector != nil
}

// AgainstReplacement names a quota that may refuse a pod like this one even after it has ended; empty if
// there is none. It takes a quota that is exceeded to be the pod's, unless its scope is other priority classes.
func AgainstReplacement(quotas []*corev1.ResourceQuota, pod *corev1.Pod) string {
	for _, q := range quotas {
		scope := gpurequest.PriorityScope(q.Spec)
		if q.Namespace != pod.Namespace || (scope != nil && !gpurequest.SelectsPriorityClass(*scope, pod.Spec.PriorityClassName)) {
			continue
		}
		for name, hard := range q.Status.Hard {
			if ofPods(name) && hard.Cmp(q.Status.Used[name]) < 0 || !scoped(q) && !specifies(pod, name) {
				return q.Name
			}
		}
	}
	return ""
}

// ofPods says whether pods or their claims may count against a resource.
func ofPods(name corev1.ResourceName) bool {
	text := strings.TrimPrefix(strings.TrimPrefix(string(name), "limits."), corev1.DefaultResourceRequestsPrefix)
	return slices.Contains([]string{"pods", "count/pods", "cpu", "memory", claimCount}, text) ||
		text != string(name) && text != "storage" || text == "ephemeral-storage" ||
		strings.HasPrefix(text, corev1.ResourceHugePagesPrefix) || strings.HasSuffix(text, corev1.ResourceClaimsPerClass)
}

// specifies is false for a pod that a quota on CPU or memory refuses for not saying how much it takes. Such
// a pod is older than the quota.
func specifies(pod *corev1.Pod, limited corev1.ResourceName) bool {
	text, isLimit := strings.CutPrefix(string(limited), "limits.")
	name := corev1.ResourceName(strings.TrimPrefix(text, corev1.DefaultResourceRequestsPrefix))
	if name != corev1.ResourceCPU && name != corev1.ResourceMemory || pod.Spec.Resources != nil {
		return true
	}
	return !slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		list := c.Resources.Requests
		if isLimit {
			list = c.Resources.Limits
		}
		_, has := list[name]
		return !has
	})
}
