package memoryquota

import (
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// Joining is a new pod's use of stored claims. It needs no allocation, so no other check would see it.
type Joining struct {
	Installation *gpurequest.Installation
	// Quotas are those of the namespace. Only their status says what is in use.
	Quotas []corev1.ResourceQuota
	// Claims has each claim once, and Classes are those of their pods.
	Claims  []*resourceapi.ResourceClaim
	Classes PriorityClasses
}

// RefusesJoins reports whether a quota can refuse a pod for its stored claims. One without a scope counts
// those already, and one that shows no use is not enforced.
func RefusesJoins(quota corev1.ResourceQuota) bool {
	_, enforced := quota.Status.Used[Key]
	return enforced && Limits(&quota) && gpurequest.IsScoped(quota.Spec)
}

// Refusal is empty unless the claims would take a quota of a priority class above its limit.
func (j Joining) Refusal(priorityClass string) string {
	err := j.check(priorityClass)
	if err == nil {
		return ""
	}

	refusal := fmt.Sprintf("the pod names a claim that would then count against the pod's quota too: %v", err)
	for _, other := range slices.Sorted(maps.Values(j.Classes)) {
		if other != "" && j.check(other) == nil {
			return refusal + ". It would be admitted with priorityClassName: " + other
		}
	}
	if j.check("") == nil {
		return refusal + ". It would be admitted without a priorityClassName"
	}
	return refusal
}

func (j Joining) check(priorityClass string) error {
	for _, quota := range j.Quotas {
		if !RefusesJoins(quota) || !covers(&quota, priorityClass) {
			continue
		}

		a := Open(j.Installation, Uncounted(&quota), nil, nil, time.Time{})
		var added cost
		for _, claim := range j.Claims {
			if !a.CoversClaim(claim, j.Classes) {
				added = added.plus(1, a.prices.of(claim))
			}
		}
		if err := a.refusal(added, bytesOf(quota.Status.Used[Key], mostHard), true); err != nil {
			return err
		}
	}
	return nil
}
