package karpenter

import (
	"maps"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	karpenterv1 "sigs.k8s.io/karpenter/pkg/apis/v1"
	"sigs.k8s.io/karpenter/pkg/scheduling"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Requirements returns what a NodeClaim must require, besides the selectors of its target, to
// become the given alternative.
func Requirements(a allocator.Alternative) scheduling.Requirements {
	requirements := scheduling.NewNodeSelectorRequirements(a.Requirements...)
	if a.InstanceType != "" {
		requirements.Add(scheduling.NewRequirement(corev1.LabelInstanceTypeStable, corev1.NodeSelectorOpIn, a.InstanceType))
	}
	return requirements
}

// Selector gives a NodeClaim's requirements for [allocator.Target.Selectors]; nil, which a target
// ignores, if there are none. minValues is lost.
func Selector(requirements scheduling.Requirements) *corev1.NodeSelector {
	var term corev1.NodeSelectorTerm
	add := func(key string, operator corev1.NodeSelectorOperator, values ...string) {
		term.MatchExpressions = append(term.MatchExpressions, corev1.NodeSelectorRequirement{Key: key, Operator: operator, Values: slices.Sorted(slices.Values(values))})
	}
	for _, key := range slices.Sorted(maps.Keys(requirements)) {
		r := requirements[key]
		add(key, r.Operator(), r.Values()...)
		// Karpenter keeps bounds inclusive, which Kubernetes cannot express.
		for _, bound := range scheduling.NewRequirements(r).NodeSelectorRequirements() {
			if len(bound.Values) != 1 {
				continue
			}
			switch n, err := strconv.Atoi(bound.Values[0]); {
			case err == nil && bound.Operator == karpenterv1.NodeSelectorOpLte:
				add(key, corev1.NodeSelectorOpLt, strconv.Itoa(n+1))
			case err == nil && bound.Operator == karpenterv1.NodeSelectorOpGte && n > 0:
				add(key, corev1.NodeSelectorOpGt, strconv.Itoa(n-1))
			}
		}
	}
	if len(term.MatchExpressions) == 0 {
		return nil
	}
	return &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{term}}
}
