package provision

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
)

// allocatableIn returns, by instance type, the least that nodes with a pool's node class have allocatable.
func (c *Cluster) allocatableIn(pool *karpenterv1.NodePool) map[string]corev1.ResourceList {
	alike := map[string]bool{}
	for _, claim := range c.NodeClaims {
		if claim.Is(karpenterv1.Initialized) && claim.Status.ProviderID != "" && maps.Equal(claim.Spec.NodeClassRef, pool.Spec.Template.Spec.NodeClassRef) {
			alike[claim.Status.ProviderID] = true
		}
	}
	least := map[string]corev1.ResourceList{}
	for _, node := range c.Nodes {
		if !alike[node.Spec.ProviderID] {
			continue
		}
		name := node.Labels[corev1.LabelInstanceTypeStable]
		if least[name] == nil {
			least[name] = corev1.ResourceList{}
		}
		for _, resource := range []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourcePods, corev1.ResourceEphemeralStorage} {
			has := node.Status.Allocatable[resource]
			if before, seen := least[name][resource]; !has.IsZero() && (!seen || has.Cmp(before) < 0) {
				least[name][resource] = has
			}
		}
	}
	return least
}

func corrected(estimate, measured corev1.ResourceList) corev1.ResourceList {
	all := corev1.ResourceList{}
	maps.Copy(all, estimate)
	maps.Copy(all, measured)
	return all
}
