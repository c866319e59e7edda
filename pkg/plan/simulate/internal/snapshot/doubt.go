package snapshot

import (
	"cmp"

	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/quota"
)

// Doubt says why kube-scheduler may not bind a pod where it fits by the rules here; empty if nothing is
// only assumed. A plan may rest on an assumption, but an eviction may not. before are the pending pods
// that will be bound first. A pod from a file raises no doubt, as nothing about it exists yet.
func (s *Snapshot) Doubt(pod *PodInfo, before ...*PodInfo) string {
	if pod.Pod.CreationTimestamp.IsZero() {
		return ""
	}
	return Brief(cmp.Or(s.overQuota(pod, before), s.Volumes.Doubt(pod.Pod, s.Input.Pods)))
}

// overQuota counts the claims that are yet to be created. kube-scheduler creates the one for extended
// resources only when it binds the pod.
func (s *Snapshot) overQuota(pod *PodInfo, before []*PodInfo) string {
	usage := quota.Usage{}
	add := func(p *PodInfo) {
		for _, claim := range p.Claims {
			if podclaims.Simulated(claim) {
				usage.AddClaim(claim, s.Claims.Extended.GetExtendedResource, nil)
			}
		}
		if p.ExtendedClaim != nil && podclaims.Simulated(p.ExtendedClaim) {
			usage.AddClaim(p.ExtendedClaim, s.Claims.Extended.GetExtendedResource, noderesources.RequestsOf(p.Pod))
		}
	}
	if add(pod); len(usage) == 0 {
		return ""
	}
	for _, other := range before {
		if other.Name.Namespace == pod.Name.Namespace {
			add(other)
		}
	}
	return quota.Refusal(s.Input.Quotas, pod.Name.Namespace, usage)
}
