package assume

import (
	"fmt"
	"maps"
	"path"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/nodelabels"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/computedomain"
	"apportion.dev/apportion/pkg/util/display"
)

// Racks puts the new nodes of each type with NVLink between nodes into one clique, if pods are placed by that.
func Racks(in *simulate.Input) (warnings []string) {
	if !slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return hasRuleBy(nodelabels.Clique, pod) }) {
		return nil
	}

	for i, it := range in.InstanceTypes {
		if len(it.Labels[nodelabels.Clique]) == 0 && slices.ContainsFunc(it.Labels["nvidia.com/gpu.product"], computedomain.SpansNodes) {
			in.InstanceTypes[i] = withLabel(it, nodelabels.Clique, []string{fmt.Sprint("assumed-rack-", i)})
			warnings = []string{"New nodes of one type are assumed to be in one rack, which you must arrange with your cloud; an NVL72 has 18"}
		}
	}
	return warnings
}

// Zones gives zones to the instance types without any, if pods are placed by zone relative to other
// pods. They are those that nodes have, or else the named ones, and at least three.
func Zones(in *simulate.Input, named sets.Set[string]) (warnings []string) {
	const key = corev1.LabelTopologyZone
	zoneless := slices.DeleteFunc(slices.Clone(in.InstanceTypes), func(it *simulate.InstanceType) bool {
		return len(it.Labels[key]) > 0 || slices.ContainsFunc(it.Offerings, func(o simulate.Offering) bool { return o.Zone != "" })
	})
	if len(zoneless) == 0 {
		return nil
	}
	// The nodes of a NodePool have only the labels that are listed, so they also need zones for pods that select one.
	selected := zoneless[0].Pool != nil && named.Len() > 0
	if !selected && !slices.ContainsFunc(in.Pods, func(pod *corev1.Pod) bool { return hasRuleBy(key, pod) }) {
		return nil
	}
	zones := sets.New[string]()
	for _, node := range in.Nodes {
		zones.Insert(node.Labels[key])
	}
	ofCluster := zones.Delete("").Len() > 0
	if !ofCluster {
		zones = named.Clone()
	}
	for _, zone := range []string{"zone-a", "zone-b", "zone-c"} {
		if !ofCluster && zones.Len() < 3 {
			zones.Insert(zone)
		}
	}
	for i, it := range in.InstanceTypes {
		if slices.Contains(zoneless, it) {
			in.InstanceTypes[i] = withLabel(it, key, sets.List(zones))
		}
	}
	return []string{"Pods have rules by zone, so new nodes are assumed to be available in " + display.Some(sets.List(zones), 5) + ": specify others with --zones"}
}

// withLabel returns a copy, because the map shares its instance types between questions.
func withLabel(it *simulate.InstanceType, key string, values []string) *simulate.InstanceType {
	labeled := *it
	labeled.Labels = map[string][]string{}
	maps.Copy(labeled.Labels, it.Labels)
	labeled.Labels[key] = values
	return &labeled
}

func hasRuleBy(key string, pod *corev1.Pod) bool {
	var terms []corev1.PodAffinityTerm
	if a := pod.Spec.Affinity; a != nil {
		terms = slices.Concat(
			ptr.Deref(a.PodAffinity, corev1.PodAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution,
			ptr.Deref(a.PodAntiAffinity, corev1.PodAntiAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution,
		)
	}
	return simulate.Pending(pod) && (slices.ContainsFunc(terms, func(t corev1.PodAffinityTerm) bool { return t.TopologyKey == key }) ||
		slices.ContainsFunc(pod.Spec.TopologySpreadConstraints, func(c corev1.TopologySpreadConstraint) bool {
			return c.TopologyKey == key && c.WhenUnsatisfiable == corev1.DoNotSchedule
		}))
}

// NamedZones are those that pods and volumes select.
func NamedZones(in *simulate.Input) sets.Set[string] {
	zones := sets.New[string]()
	add := func(selector *corev1.NodeSelector) {
		for _, term := range ptr.Deref(selector, corev1.NodeSelector{}).NodeSelectorTerms {
			for _, r := range term.MatchExpressions {
				if r.Operator == corev1.NodeSelectorOpIn && path.Base(r.Key) == "zone" && catalog.FollowsZone(r.Key) {
					zones.Insert(r.Values...)
				}
			}
		}
	}
	for _, pod := range in.Pods {
		zones.Insert(pod.Spec.NodeSelector[corev1.LabelTopologyZone])
		if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil {
			add(a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution)
		}
	}
	for _, volume := range in.Volumes {
		add(ptr.Deref(volume.Spec.NodeAffinity, corev1.VolumeNodeAffinity{}).Required)
	}
	return zones.Delete("")
}
