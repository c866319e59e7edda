package memoryquota

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
	"apportion.dev/apportion/pkg/protocol/nodepool"
)

// PriorityClasses has the priority class of each pod that exists. It is empty for a pod without a class.
type PriorityClasses map[types.UID]string

// PriorityClassesOf returns the priority classes of some pods.
func PriorityClassesOf(pods []*corev1.Pod) PriorityClasses {
	classes := make(PriorityClasses, len(pods))
	for _, pod := range pods {
		classes[pod.UID] = pod.Spec.PriorityClassName
	}
	return classes
}

// PodReference names a pod in a claim's namespace. Users can write references to pods that do not exist.
type PodReference struct {
	Name string
	UID  types.UID
}

// PodsOf returns the pods whose priority classes decide in which scopes a claim counts.
func PodsOf(claim *resourceapi.ResourceClaim) []PodReference {
	var pods []PodReference
	if owner := owningPod(claim); owner != nil {
		pods = append(pods, PodReference{owner.Name, owner.UID})
	}
	for _, consumer := range claim.Status.ReservedFor {
		if consumer.APIGroup == "" && consumer.Resource == "pods" {
			pods = append(pods, PodReference{consumer.Name, consumer.UID})
		}
	}
	return pods
}

// owningPod is nil for a claim that no pod owns.
func owningPod(claim *resourceapi.ResourceClaim) *metav1.OwnerReference {
	owner := metav1.GetControllerOfNoCopy(claim)
	if owner == nil || owner.Kind != "Pod" {
		return nil
	}
	return owner
}

// Scoped reports whether the quota counts only the pods of some priority classes.
func (a *Account) Scoped() bool { return gpurequest.IsScoped(a.quota.Spec) }

// Covers reports whether the quota counts the pods of a priority class.
func (a *Account) Covers(priorityClass string) bool { return covers(a.quota, priorityClass) }

// covers is for a quota that [Limits] GPU memory, whose only scope is PriorityClass.
func covers(quota *corev1.ResourceQuota, priorityClass string) bool {
	scope := gpurequest.PriorityScope(quota.Spec)
	return scope == nil || gpurequest.SelectsPriorityClass(*scope, priorityClass)
}

// CoversClaim reports whether the quota counts a claim. A claim is outside the scope only if its owning
// pod and all pods that reserve it are, so no pod avoids its quota by using another pod's claim. A
// claim without an owning pod counts as a pod without a class.
func (a *Account) CoversClaim(claim *resourceapi.ResourceClaim, classes PriorityClasses) bool {
	ownerClass := ""
	if owner := owningPod(claim); owner != nil {
		ownerClass = classes[owner.UID]
	}
	if a.Covers(ownerClass) {
		return true
	}

	return slices.ContainsFunc(claim.Status.ReservedFor, func(consumer resourceapi.ResourceClaimConsumerReference) bool {
		class, exists := classes[consumer.UID]
		return exists && a.Covers(class)
	})
}

// CoverEveryPod reports whether each pod, whatever its priority class, is in the scope of a quota on GPU memory.
func CoverEveryPod(quotas []corev1.ResourceQuota) bool {
	quotas = slices.DeleteFunc(slices.Clone(quotas), func(quota corev1.ResourceQuota) bool { return !Limits(&quota) })

	// Each scope treats a class that no scope names like a pod without a class, so these are all cases.
	classes := []string{""}
	for _, quota := range quotas {
		if scope := gpurequest.PriorityScope(quota.Spec); scope != nil {
			classes = append(classes, scope.Values...)
		}
	}

	for _, class := range classes {
		if !slices.ContainsFunc(quotas, func(quota corev1.ResourceQuota) bool { return covers(&quota, class) }) {
			return false
		}
	}
	return true
}

// Guarantees returns the bytes that a namespace's quotas guarantee in each node pool. Only quotas like those
// of demo/teams count, because others may be ceilings. home is the namespace's own pool, and may be empty.
func Guarantees(quotas []corev1.ResourceQuota, home string) map[string]int64 {
	byPool := map[string]int64{}
	for _, quota := range quotas {
		scope, hard := gpurequest.PriorityScope(quota.Spec), bytesOf(quota.Spec.Hard[Key], mostGuaranteed)
		switch {
		case scope == nil || hard == 0 || covers(&quota, nodepool.Borrowed):
		case scope.Operator == corev1.ScopeSelectorOpNotIn:
			byPool[home] += hard
		case len(scope.Values) == 1 && nodepool.OfClass(scope.Values[0], home) != home:
			byPool[nodepool.OfClass(scope.Values[0], home)] += hard
		}
	}
	return byPool
}
