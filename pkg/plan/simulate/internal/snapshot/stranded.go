package snapshot

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
)

// freeStranded does what kube-scheduler's PostFilter does for a pod that it cannot place: it
// deletes the claim that an earlier attempt made for extended resources, and deallocates claims
// that nobody else uses if no node that reaches their devices will take the pod.
func (s *Snapshot) freeStranded(ctx context.Context) error {
	pending, wanting := map[types.UID]bool{}, map[types.NamespacedName][]*corev1.Pod{}
	for _, pod := range s.Input.Pods {
		if Pending(pod) {
			pending[pod.UID] = true
			for _, name := range podclaims.Names(pod) {
				wanting[name] = append(wanting[name], pod)
			}
		}
	}
	var claims []*resourceapi.ResourceClaim
	for _, claim := range s.Input.Claims {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if owner := metav1.GetControllerOfNoCopy(claim); owner != nil && pending[owner.UID] && claim.Annotations[resourceapi.ExtendedResourceClaimAnnotation] == "true" {
			continue
		}
		if pods := wanting[podclaims.NameOf(claim)]; len(pods) > 0 && s.stranded(claim, pods) {
			claim = Deallocated(claim)
		}
		claims = append(claims, claim)
	}
	s.Input.Claims = claims
	return nil
}

func (s *Snapshot) stranded(claim *resourceapi.ResourceClaim, pods []*corev1.Pod) bool {
	allocation, users := claim.Status.Allocation, claim.Status.ReservedFor
	inUse := len(users) > 1 || len(users) == 1 && !slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return pod.UID == users[0].UID })
	if allocation == nil || allocation.NodeSelector == nil || inUse {
		return false
	}
	var scan sieve.Scan
	s.labels.SkipOthers(&scan, sieve.RequiredValues(allocation.NodeSelector)...)
	selector := nodeaffinity.NewLazyErrorNodeSelector(allocation.NodeSelector)
	pods = slices.DeleteFunc(slices.Clone(pods), func(pod *corev1.Pod) bool { return oversized(pod) != "" })
	for i := range scan.Below(len(s.Nodes)) {
		t := s.Nodes[i]
		if reaches, err := selector.Match(t.Node); err != nil || !reaches {
			continue
		}
		for _, pod := range pods {
			state := &PodInfo{Pod: pod, Affinity: nodeaffinity.GetRequiredNodeAffinity(pod)}
			if NewFilter(state, noderesources.WithoutExtended(noderesources.RequestsOf(pod)), t.Load).Allows(t.Site()) {
				return false
			}
		}
	}
	return true
}

// Deallocated returns a claim as it is without its devices.
func Deallocated(claim *resourceapi.ResourceClaim) *resourceapi.ResourceClaim {
	return &resourceapi.ResourceClaim{ObjectMeta: claim.ObjectMeta, Spec: claim.Spec}
}
