package simulate

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
)

// selectedKeys are the labels that pods and devices select nodes by.
func (c *cluster) selectedKeys() map[string]bool {
	keys := map[string]bool{}
	add := func(selectors ...*corev1.NodeSelector) {
		for _, r := range requirementsOf(selectors) {
			keys[r.Key] = true
		}
	}
	for _, pod := range c.pending {
		add(pod.selectors...)
		for _, claim := range pod.claims {
			if claim.Status.Allocation != nil {
				add(claim.Status.Allocation.NodeSelector)
			}
		}
	}
	for _, slice := range c.in.Slices {
		add(slice.Spec.NodeSelector)
		for i := range slice.Spec.Devices {
			add(slice.Spec.Devices[i].NodeSelector)
		}
	}
	return keys
}

func requirementsOf(selectors []*corev1.NodeSelector) []corev1.NodeSelectorRequirement {
	var all []corev1.NodeSelectorRequirement
	for _, selector := range selectors {
		if selector == nil {
			continue
		}
		for _, term := range selector.NodeSelectorTerms {
			all = append(all, term.MatchExpressions...)
		}
	}
	return all
}

// labelsOf are the labels of a new node, each with its possible values.
func labelsOf(it *InstanceType, offering Offering, selected map[string]bool) map[string][]string {
	labels := map[string][]string{}
	if it.Pool != nil {
		for key := range selected {
			labels[key] = nil
		}
	}
	labels[corev1.LabelInstanceTypeStable], labels[corev1.LabelOSStable] = []string{it.Name}, []string{string(corev1.Linux)}
	maps.Copy(labels, it.Labels)
	for key, value := range offering.Labels() {
		labels[key] = []string{value}
	}
	labels[corev1.LabelHostname] = []string{newNodeHostname}
	return labels
}

// split makes a set of labels for each combination of values of some keys.
func split(labels map[string][]string, keys []string) []map[string][]string {
	for _, key := range keys {
		if len(labels[key]) < 2 {
			continue
		}
		var all []map[string][]string
		for _, value := range labels[key] {
			one := maps.Clone(labels)
			one[key] = []string{value}
			all = append(all, split(one, keys)...)
		}
		return all
	}
	return []map[string][]string{labels}
}
