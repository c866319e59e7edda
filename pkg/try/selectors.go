package try

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// dropUnmatchedSelectors removes the node selectors and required affinities that no fake node matches.
// It needs the labels that the plugins give their nodes.
func (c *Cluster) dropUnmatchedSelectors() (notes []string) {
	for _, pod := range c.Pods {
		pod.Spec = *pod.Spec.DeepCopy() // The pods of a workload share their maps.
		matches := func(selector map[string]string, affinity *corev1.Affinity) bool {
			return slices.ContainsFunc(c.Nodes, func(node *corev1.Node) bool {
				matched, err := nodeaffinity.NewRequiredNodeAffinity(selector, affinity).Match(node)
				return matched || err != nil // The planner reports an invalid one.
			})
		}

		kept := map[string]string{}
		for _, key := range slices.Sorted(maps.Keys(pod.Spec.NodeSelector)) {
			kept[key] = pod.Spec.NodeSelector[key]
			if !matches(kept, nil) {
				notes = append(notes, fmt.Sprintf("Set aside, because no fake node matches it: the node selector %s=%s", key, kept[key]))
				delete(kept, key)
			}
		}
		pod.Spec.NodeSelector = kept

		if !matches(kept, pod.Spec.Affinity) {
			notes = append(notes, "Set aside, because no fake node matches it: a required node affinity in namespace "+pod.Namespace)
			pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution = nil
		}
	}

	slices.Sort(notes)
	return slices.Compact(notes)
}
