package diagnose

import (
	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// missedLabel names the first label by which a pod's selectors rule out a node; it is empty if only the
// node's name does. It leaves out the node's value, so that nodes that miss the same label form one group.
func missedLabel(pod *corev1.Pod, node *corev1.Node) string {
	matches := func(terms ...corev1.NodeSelectorTerm) bool {
		ok, err := corehelpers.MatchNodeSelectorTerms(node, &corev1.NodeSelector{NodeSelectorTerms: terms})
		return ok && err == nil
	}

	for _, selector := range snapshot.SelectorsOf(pod) {
		if matches(selector.NodeSelectorTerms...) {
			continue
		}
		for _, term := range selector.NodeSelectorTerms {
			for i, requirement := range term.MatchExpressions {
				if !matches(corev1.NodeSelectorTerm{MatchExpressions: term.MatchExpressions[i : i+1]}) {
					return "the label " + requirement.Key + " does not match"
				}
			}
		}
	}
	return ""
}
