package model

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/catalog"
)

// CapacityTypes are those of a type that lists none, the default first.
var CapacityTypes = []string{"on-demand", "spot"}

// Label says what is known about a label of the type's nodes, in any of its offerings.
func (it *InstanceType) Label(key string) catalog.Label {
	if _, listed := it.Labels[key]; !listed {
		if values, follows := it.valuesOfOfferings(key); follows {
			return catalog.Label{Values: values, Absent: len(values) == 0}
		}
		if catalog.NamesZone(it.Cloud, key) {
			return catalog.Label{} // As open as the zone itself.
		}
		if values, has := PoolLabels(it)[key]; has {
			return catalog.Label{Values: values}
		}
	}
	return catalog.LabelOf(it.Cloud, it.Labels, key)
}

// valuesOfOfferings returns the values that a label has in the type's offerings, and whether it
// follows from them.
func (it *InstanceType) valuesOfOfferings(key string) (values []string, follows bool) {
	if !catalog.FollowsZone(key) && !catalog.FollowsCapacityType(key) {
		return nil, false
	}
	for _, o := range it.possibleOfferings() {
		more, has := it.LabelsOf(o)[key]
		values, follows = append(values, more...), follows || has
	}
	slices.Sort(values)
	return slices.Compact(values), follows
}

// FollowsOffering says whether a label of a type's nodes follows from their zone or capacity type.
func FollowsOffering(it *InstanceType, key string) bool {
	_, follows := it.valuesOfOfferings(key)
	return follows
}

// possibleOfferings are the combinations of zone and capacity type that its nodes may have.
func (it *InstanceType) possibleOfferings() []Offering {
	offerings := it.Offerings
	if len(offerings) == 0 {
		offerings = []Offering{{}}
	}
	either := func(chosen, key string, otherwise ...string) []string {
		if chosen != "" {
			return []string{chosen}
		} else if listed := it.Labels[key]; len(listed) > 0 {
			return listed
		}
		return otherwise
	}
	var all []Offering
	for _, o := range offerings {
		for _, zone := range either(o.Zone, corev1.LabelTopologyZone, "") {
			for _, capacityType := range either(o.CapacityType, CapacityTypeLabel, CapacityTypes...) {
				all = append(all, Offering{Zone: zone, CapacityType: capacityType})
			}
		}
	}
	return all
}

// LabelsOf returns the labels that follow from an offering of the type, in the form of its Labels:
// zone and capacity type, the region, and the cloud's other names for these.
func (it *InstanceType) LabelsOf(o Offering) map[string][]string {
	labels := catalog.Purchase{Cloud: it.Cloud, Zone: o.Zone, CapacityType: o.CapacityType, ByKarpenter: it.Pool != nil}.Labels()
	for key, value := range o.Labels() {
		labels[key] = []string{value}
	}
	return labels
}

// LabelsUnder returns the labels that its nodes get from Karpenter's provider whose NodeClass is in
// an API group.
func (it *InstanceType) LabelsUnder(group string) map[string][]string {
	return catalog.LabelsUnder(group, it.Labels)
}

// PoolLabels are those that Karpenter gives to every node of a pool.
func PoolLabels(it *InstanceType) map[string][]string {
	if it.Pool == nil {
		return nil
	}
	return map[string][]string{"karpenter.sh/nodepool": {it.Pool.Name}, "karpenter.sh/registered": {"true"}, "karpenter.sh/initialized": {"true"}}
}

// LeavesUnknown says whether nodes may get a label of which the instance type says nothing, although
// no pod asks for it.
func LeavesUnknown(it *InstanceType, key string) bool {
	label := it.Label(key)
	chosenForPool := catalog.Managed(key) && !catalog.FollowsZone(key) && !label.Absent && len(label.Values) == 0
	return key == corev1.LabelTopologyZone || key == corev1.LabelTopologyRegion || label.Undecided != "" || chosenForPool
}
