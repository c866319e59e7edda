package topology

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Limits of one pod's required rules. The API server has none but the size of the object, and
// other pods may be compared with each rule.
const (
	// MaxRules counts spread constraints and terms of affinity and anti-affinity.
	MaxRules = 64
	// MaxRuleWords counts the keys, values and namespaces that they name.
	MaxRuleWords = 1000
)

func checkSize(pod *corev1.Pod) error {
	var terms []corev1.PodAffinityTerm
	for _, c := range pod.Spec.TopologySpreadConstraints {
		if c.WhenUnsatisfiable == corev1.DoNotSchedule {
			terms = append(terms, corev1.PodAffinityTerm{LabelSelector: c.LabelSelector, MatchLabelKeys: c.MatchLabelKeys})
		}
	}
	if a := pod.Spec.Affinity; a != nil && a.PodAffinity != nil {
		terms = append(terms, a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
	}
	if a := pod.Spec.Affinity; a != nil && a.PodAntiAffinity != nil {
		terms = append(terms, a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution...)
	}
	if len(terms) > MaxRules {
		return fmt.Errorf("it has %d required rules of spread, pod affinity and anti-affinity, and at most %d are planned for", len(terms), MaxRules)
	}
	words := 0
	for _, t := range terms {
		words += wordsOf(t.LabelSelector) + wordsOf(t.NamespaceSelector) + len(t.Namespaces) + len(t.MatchLabelKeys) + len(t.MismatchLabelKeys)
	}
	if words > MaxRuleWords {
		return fmt.Errorf("its rules about other pods name %d keys, values and namespaces, and at most %d are planned for", words, MaxRuleWords)
	}
	return nil
}

func wordsOf(selector *metav1.LabelSelector) int {
	if selector == nil {
		return 0
	}
	words := 2 * len(selector.MatchLabels)
	for _, e := range selector.MatchExpressions {
		words += 1 + len(e.Values)
	}
	return words
}
