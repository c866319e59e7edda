package memoryquota

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// Joining is a new pod's use of stored claims. It needs no allocation, so no other check would see it.
type Joining struct {
	// Quotas are those of the namespace for which [RefusesJoins] is true.
	Quotas []corev1.ResourceQuota
	// Claims are those of our GPUs, and Classes are those of their pods.
	Claims  []*resourceapi.ResourceClaim
	Classes PriorityClasses
}

// RefusesJoins reports whether a quota can refuse a pod for its stored claims. One without a scope counts those already.
func RefusesJoins(quota corev1.ResourceQuota) bool {
	return Limits(&quota) && gpurequest.IsScoped(quota.Spec)
}

// Refusal is empty unless a pod of another scope owns or has reserved one of the claims. Such a claim
// would count against a second quota, and nothing could check in time whether that has room.
func (j Joining) Refusal(priorityClass string) string {
	claim, pod := j.firstOutside(priorityClass)
	if claim == nil {
		return ""
	}

	refusal := fmt.Sprintf("the claim %s belongs to the pod %s, which counts against another quota on GPU memory. ", claim.Name, pod.Name)
	class := j.Classes[pod.UID]
	if other, _ := j.firstOutside(class); other != nil {
		return refusal + "Give the new pod a claim of its own"
	}
	if class == "" {
		return refusal + "The new pod would be admitted without a priorityClassName"
	}
	return refusal + "The new pod would be admitted with priorityClassName: " + class
}

// firstOutside finds a pod of the claims that other quotas count than those which count the priority class.
func (j Joining) firstOutside(priorityClass string) (*resourceapi.ResourceClaim, PodReference) {
	for _, claim := range j.Claims {
		for _, pod := range PodsOf(claim) {
			class, exists := j.Classes[pod.UID]
			if exists && slices.ContainsFunc(j.Quotas, func(quota corev1.ResourceQuota) bool { return covers(&quota, class) != covers(&quota, priorityClass) }) {
				return claim, pod
			}
		}
	}
	return nil, PodReference{}
}
