package provision

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// choices returns the values that a planned node's NodeClaim may have, for the labels on which it must
// be stricter than its pool.
func (p *poolView) choices(planned *simulate.NodeClaim, pods []*corev1.Pod) map[string][]string {
	chosen, it := map[string][]string{}, p.types[planned.InstanceType]
	for _, key := range planned.RequiredLabels {
		if len(it.Labels[key]) > 1 {
			chosen[key] = []string{planned.Labels[key]}
		}
	}
	if !p.open[it.Name] {
		chosen[corev1.LabelTopologyZone] = []string{planned.Labels[corev1.LabelTopologyZone]}
		chosen[simulate.CapacityTypeLabel] = []string{planned.Labels[simulate.CapacityTypeLabel]}
		chosen[corev1.LabelInstanceTypeStable] = append([]string{it.Name}, planned.Fallbacks...)
		return chosen
	}
	restrict := func(key string, fitting, offered []string, needed bool) {
		delete(chosen, key)
		needed = needed || len(fitting) < len(offered) || slices.ContainsFunc(pods, func(pod *corev1.Pod) bool { return dependsOn(pod, key) })
		if needed && !slices.Contains(fitting, "") {
			chosen[key] = slices.Sorted(slices.Values(fitting))
		}
	}
	names := p.fittingTypes(planned)
	ownZones := slices.ContainsFunc(names, func(name string) bool { return len(p.types[name].Labels[corev1.LabelTopologyZone]) > 0 })
	restrict(corev1.LabelTopologyZone, planned.Leeway.Zones, p.zones, ownZones || slices.ContainsFunc(planned.Pods, usesDevicesElsewhere))
	restrict(simulate.CapacityTypeLabel, planned.Leeway.CapacityTypes, capacityTypesOf(p.requirements), false)
	chosen[corev1.LabelInstanceTypeStable] = names
	return chosen
}

// fittingTypes returns the planned instance type and those that may be launched instead: all at a
// similar cost, and dearer ones as far as minValues asks for them. What the largest takes more than
// the planned one is charged to the pool's limits.
func (p *poolView) fittingTypes(planned *simulate.NodeClaim) (names []string) {
	first := p.types[planned.InstanceType]
	own, extra := p.ownLabels(planned), corev1.ResourceList{}
	seen := map[string]map[string]bool{}
	for key := range p.MinValues {
		seen[key] = map[string]bool{}
	}
	for _, name := range planned.Leeway.InstanceTypes {
		it := p.types[name]
		wanted := it.Price <= first.Price*simulate.FallbackFactor
		for key, least := range p.MinValues {
			values := it.Labels[stableKey(key)]
			wanted = wanted || len(seen[key]) < least && len(values) == 1 && !seen[key][values[0]]
		}
		more := it.Capacity.DeepCopy()
		subtract(more, first.Capacity)
		if it != first && (!wanted || !p.open[name] || !mayHave(it, own) || exceeds(more, p.left)) {
			continue
		}
		names, extra = append(names, name), largest(extra, more)
		for key := range p.MinValues {
			for _, value := range it.Labels[stableKey(key)] {
				seen[key][value] = true
			}
		}
	}
	subtract(p.left, extra)
	return names
}

// ownLabels are those of the pool's requirements that no provider sets. Karpenter takes a NodeClaim
// without them for drifted.
func (p *poolView) ownLabels(planned *simulate.NodeClaim) map[string]string {
	own := maps.Clone(planned.Labels)
	maps.DeleteFunc(own, func(key, _ string) bool { return setByProvider(key) || p.requirements[key] == nil })
	return own
}

func mayHave(it *simulate.InstanceType, labels map[string]string) bool {
	for key, value := range labels {
		if !slices.Contains(it.Labels[key], value) {
			return false
		}
	}
	return true
}
