package gpurequest

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// InScope reports whether a pod that the API server has accepted matches all scopes of a quota, by
// the rules of Kubernetes' evaluator for pods.
func InScope(quota corev1.ResourceQuotaSpec, pod *corev1.Pod) bool {
	var requirements []corev1.ScopedResourceSelectorRequirement
	for _, scope := range quota.Scopes {
		requirements = append(requirements, corev1.ScopedResourceSelectorRequirement{ScopeName: scope, Operator: corev1.ScopeSelectorOpExists})
	}
	if quota.ScopeSelector != nil {
		requirements = append(requirements, quota.ScopeSelector.MatchExpressions...)
	}

	for _, requirement := range requirements {
		if !meets(pod, requirement) {
			return false
		}
	}
	return true
}

// meets is false for a scope that is not about pods. Only PriorityClass takes an operator other than Exists.
func meets(pod *corev1.Pod, requirement corev1.ScopedResourceSelectorRequirement) bool {
	switch requirement.ScopeName {
	case corev1.ResourceQuotaScopeTerminating:
		return pod.Spec.ActiveDeadlineSeconds != nil
	case corev1.ResourceQuotaScopeNotTerminating:
		return pod.Spec.ActiveDeadlineSeconds == nil
	case corev1.ResourceQuotaScopeBestEffort:
		return pod.Status.QOSClass == corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopeNotBestEffort:
		return pod.Status.QOSClass != corev1.PodQOSBestEffort
	case corev1.ResourceQuotaScopePriorityClass:
		return SelectsPriorityClass(requirement, pod.Spec.PriorityClassName)
	case corev1.ResourceQuotaScopeCrossNamespacePodAffinity:
		return looksAtOtherNamespaces(pod.Spec.Affinity)
	}
	return false
}

// PriorityScope returns a quota's scope if that is one expression on PriorityClass, with In or NotIn,
// and otherwise nil. It is the only scope that a quota on GPU memory may have.
func PriorityScope(quota corev1.ResourceQuotaSpec) *corev1.ScopedResourceSelectorRequirement {
	if len(quota.Scopes) > 0 || quota.ScopeSelector == nil || len(quota.ScopeSelector.MatchExpressions) != 1 {
		return nil
	}

	scope := &quota.ScopeSelector.MatchExpressions[0]
	listsClasses := scope.Operator == corev1.ScopeSelectorOpIn || scope.Operator == corev1.ScopeSelectorOpNotIn
	if scope.ScopeName != corev1.ResourceQuotaScopePriorityClass || !listsClasses {
		return nil
	}
	return scope
}

// SelectsPriorityClass reports whether an expression matches the pods of a priority class. The name is
// empty for a pod without a class.
func SelectsPriorityClass(requirement corev1.ScopedResourceSelectorRequirement, name string) bool {
	isListed := name != "" && slices.Contains(requirement.Values, name)
	switch requirement.Operator {
	case corev1.ScopeSelectorOpExists:
		return name != ""
	case corev1.ScopeSelectorOpDoesNotExist:
		return name == ""
	case corev1.ScopeSelectorOpNotIn:
		return !isListed
	}
	return isListed
}

func looksAtOtherNamespaces(affinity *corev1.Affinity) bool {
	if affinity == nil {
		return false
	}

	var terms []corev1.PodAffinityTerm
	for _, rules := range []*corev1.PodAffinity{affinity.PodAffinity, (*corev1.PodAffinity)(affinity.PodAntiAffinity)} {
		if rules == nil {
			continue
		}
		terms = append(terms, rules.RequiredDuringSchedulingIgnoredDuringExecution...)
		for _, preference := range rules.PreferredDuringSchedulingIgnoredDuringExecution {
			terms = append(terms, preference.PodAffinityTerm)
		}
	}
	return slices.ContainsFunc(terms, func(term corev1.PodAffinityTerm) bool {
		return len(term.Namespaces) > 0 || term.NamespaceSelector != nil
	})
}
