package newnodes

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// selection has the labels that nodes are selected by, each with the values that selectors name.
type selection map[string][]string

// selectedKeys are the labels that pods and devices select nodes by.
func (l *lister) selectedKeys() selection {
	keys, seen := selection{}, map[[2]string]bool{}
	l.EachRequirement(func(r corev1.NodeSelectorRequirement) {
		values := keys[r.Key]
		for _, value := range r.Values {
			if pair := [2]string{r.Key, value}; !seen[pair] {
				seen[pair], values = true, append(values, value)
			}
		}
		keys[r.Key] = values
	})
	return keys
}

// labelSets returns the labels of a type's new nodes in an offering, each with its possible values.
// There is one set for each topology domain, and for each capacity type if a label follows from it.
func (l *lister) labelSets(it *model.InstanceType, offering model.Offering, selected selection, ofDaemons []daemonKey) []map[string][]string {
	labels := labelsOf(it, offering, selected)
	// Labels that repeat zone or capacity type are added only if they matter, lest they all show as required.
	following := slices.AppendSeq(slices.Clone(l.TopologyKeys), maps.Keys(selected))
	for _, k := range ofDaemons {
		following = append(following, k.key)
	}
	following = slices.DeleteFunc(following, func(key string) bool {
		_, listed := labels[key]
		return listed || !model.FollowsOffering(it, key)
	})
	keys := l.TopologyKeys
	if slices.ContainsFunc(following, catalog.FollowsCapacityType) {
		keys = append(slices.Clip(keys), model.CapacityTypeLabel)
		if _, listed := labels[model.CapacityTypeLabel]; !listed {
			labels[model.CapacityTypeLabel] = model.CapacityTypes
		}
	}
	sets := split(labels, keys)
	for _, set := range sets {
		values := it.LabelsOf(model.Offering{Zone: only(set[corev1.LabelTopologyZone]), CapacityType: only(set[model.CapacityTypeLabel])})
		for _, key := range following {
			set[key] = values[key]
		}
	}
	return sets
}

func only(values []string) string {
	if len(values) != 1 {
		return ""
	}
	return values[0]
}

// labelsOf are the labels of a new node that do not follow from others. A selected label that is
// not among them is open: the node may get any value.
func labelsOf(it *model.InstanceType, offering model.Offering, selected selection) map[string][]string {
	labels := map[string][]string{corev1.LabelInstanceTypeStable: {it.Name}, corev1.LabelOSStable: {string(corev1.Linux)}}
	maps.Copy(labels, model.PoolLabels(it))
	maps.Copy(labels, it.Labels)
	for key, value := range offering.Labels() {
		labels[key] = []string{value}
	}
	labels[corev1.LabelHostname] = []string{snapshot.NewNodeHostname}
	for key, named := range selected {
		if _, listed := labels[key]; listed || model.FollowsOffering(it, key) {
			continue
		}
		if known := it.Label(key); it.Pool != nil || known.Absent || known.Undecided != "" {
			labels[key] = nil
		} else if values, applies := ValuesNamingGPU(it, key, named); applies {
			labels[key] = values
		}
	}
	return labels
}

// undecidedAmong returns the labels that a set has as absent only because nothing is known of them.
func undecidedAmong(it *model.InstanceType, labels map[string][]string) map[string]bool {
	undecided := map[string]bool{}
	for key, values := range labels {
		if len(values) == 0 && it.Label(key).Undecided != "" {
			undecided[key] = true
		}
	}
	return undecided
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
