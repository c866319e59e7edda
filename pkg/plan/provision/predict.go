package provision

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// TypesInPool returns the input's instance types that a NodePool allows, with the pool's labels, taints,
// weight and limits. It is for plans that launch nothing, so the pool need not be the provisioner's, or
// usable by it. Warnings say what may make such a plan differ from what the pool launches.
func TypesInPool(pool *karpenterv1.NodePool, in *simulate.Input) (types []*simulate.InstanceType, warnings []string) {
	limits, err := limitsOf(pool)
	if err != nil {
		warnings = append(warnings, fmt.Sprintf("its limits are ignored: %v", err))
	}
	if len(limits) > 0 && slices.ContainsFunc(in.Nodes, func(n *corev1.Node) bool { return n.Labels[karpenterv1.NodePoolLabel] == pool.Name }) {
		warnings = append(warnings, "the nodes that it already has are not counted against its limits")
	}

	p := &poolView{NodePool: pool, requirements: requirementsOf(pool), selected: selectedValues(in.Pods)}
	shared := &simulate.NodePool{Name: pool.Name, Weight: pool.Spec.Weight, Limits: limits}
	// The provisioner gives the toleration for its own taint to the pods that it serves.
	taints := slices.DeleteFunc(slices.Clone(pool.Spec.Template.Spec.Taints), func(t corev1.Taint) bool { return t.Key == DRAOnlyTaint })

	var undecided []string
	for _, known := range in.InstanceTypes {
		it := *known
		it.Pool = shared
		it.Taints = slices.Concat(known.Taints, taints)

		var unknown string
		it.Labels, unknown = p.labelsOf(known)
		if it.Labels == nil || !p.inCloud(known) || (known.LastResort && known.AttachedGPUs > 0) || !p.narrowOfferings(&it) {
			continue
		}
		if unknown == "" {
			types = append(types, &it)
		} else if undecided == nil {
			undecided = []string{fmt.Sprintf("instance types such as %s are left out, as they may not meet its requirements: %s", it.Name, unknown)}
		}
	}

	if p.nodeClassGroup() == autoModeGroup && len(types) > 0 {
		warnings = append(warnings, "its nodes cannot run Apportion, because "+errAutoMode.Error())
	}
	if pool.Static && len(types) > 0 {
		warnings = append(warnings, "its replicas are ignored, so the plan may have more nodes than the pool")
	}
	return types, append(warnings, undecided...)
}

// launchOrder is the order in which Karpenter tries the capacity types that a pool allows.
var launchOrder = []string{"reserved", "spot", "on-demand"}

// narrowOfferings limits a type to the pool's zones and capacity types, and reports whether any are left.
func (p *poolView) narrowOfferings(it *simulate.InstanceType) bool {
	if len(it.Offerings) > 0 {
		it.Offerings = slices.DeleteFunc(slices.Clone(it.Offerings), func(o simulate.Offering) bool { return !p.allowsOffering(it, o) })
		return len(it.Offerings) > 0
	}

	// labelsOf has already narrowed the labels that the type lists itself.
	zones, listed := p.requirements.listed(corev1.LabelTopologyZone)
	if listed && len(it.Labels[corev1.LabelTopologyZone]) == 0 {
		it.Labels[corev1.LabelTopologyZone] = zones
	}
	if regions := p.selected[corev1.LabelTopologyRegion]; len(regions) > 0 && len(it.Label(corev1.LabelTopologyRegion).Values) == 0 {
		it.Labels[corev1.LabelTopologyRegion] = regions // Nothing tells the region, so pods are taken at their word.
	}
	if len(it.Labels[simulate.CapacityTypeLabel]) == 0 {
		it.Labels[simulate.CapacityTypeLabel] = capacityTypesOf(p.requirements)
		if _, named := p.requirements.listed(simulate.CapacityTypeLabel); named {
			slices.SortFunc(it.Labels[simulate.CapacityTypeLabel], func(a, b string) int { return slices.Index(launchOrder, a) - slices.Index(launchOrder, b) })
		}
	}
	return (!listed || len(zones) > 0) && len(it.Labels[simulate.CapacityTypeLabel]) > 0
}
