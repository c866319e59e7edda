// Package gpupods says what is wrong with pods that hold the driver's devices, for "apportion doctor"
// and "apportion explain". The package is pure.
package gpupods

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// UnusedGPUAdvice is the remedy for [Reservations.HoldsUnusedGPU].
const UnusedGPUAdvice = "List the claim in a container's resources.claims. If the manifest has the request, another program has removed it; " +
	"see docs/troubleshooting.md#no-container-gets-the-pods-gpu"

// Reservations has the allocated claims by the pods for which they are reserved.
type Reservations map[types.UID][]*resourceapi.ResourceClaim

// ReservationsOf indexes claims.
func ReservationsOf(claims []*resourceapi.ResourceClaim) Reservations {
	reserved := Reservations{}
	for _, claim := range claims {
		for _, pod := range claim.Status.ReservedFor {
			if claim.Status.Allocation != nil && pod.UID != "" {
				reserved[pod.UID] = append(reserved[pod.UID], claim)
			}
		}
	}
	return reserved
}

// HoldsUnusedGPU reports whether a pod on a node holds a device of the driver that none of its containers gets.
func (r Reservations) HoldsUnusedGPU(pod *corev1.Pod, driver string) bool {
	return pod.Spec.NodeName != "" && !podstatus.Ended(pod) && slices.ContainsFunc(r[pod.UID], func(claim *resourceapi.ResourceClaim) bool {
		var used []bool
		for _, result := range claim.Status.Allocation.Devices.Results {
			if result.Driver == driver {
				used = append(used, ownership.UsesRequest(pod, claim.Name, result.Request))
			}
		}

		// Pods that share a claim may each use one of its requests.
		divided := len(claim.Status.ReservedFor) > 1 && slices.Contains(used, true)
		return slices.Contains(used, false) && !divided
	})
}

// AdviceOnUnusedGPU returns a function that has [UnusedGPUAdvice] for a pod that holds such a GPU, and nothing for others.
func (r Reservations) AdviceOnUnusedGPU(driver string) func(*corev1.Pod) string {
	return func(pod *corev1.Pod) string {
		if r.HoldsUnusedGPU(pod, driver) {
			return UnusedGPUAdvice
		}
		return ""
	}
}
