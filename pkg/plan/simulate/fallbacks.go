package simulate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// canReplace says whether a cloud may launch one option in place of another without harm to the plan.
func canReplace(o, first *launchOption) bool {
	same := func(key string) bool { return o.node.Labels[key] == first.node.Labels[key] }
	return o.instanceType != first.instanceType && o.instanceType.Pool == first.instanceType.Pool && same(corev1.LabelTopologyZone) && same(CapacityTypeLabel) &&
		o.price() != unknownPrice && o.price() <= first.price()*FallbackFactor &&
		slices.EqualFunc(o.charges, first.charges, func(a, b quotaCharge) bool { return a.quota == b.quota && a.takes <= b.takes })
}

// FallbackFactor is the most that a fallback instance type may cost, as a multiple of the planned
// node's price.
const FallbackFactor = 1.5

// Leeway is what a cloud may choose for a node claim of a pool without harm to its pods: any of the
// instance types, in any of the zones, with any of the capacity types. It ignores prices and limits.
type Leeway struct {
	// InstanceTypes are the planned one and then the others, cheapest first. Unless the pool has
	// [NodePool.KeepDearTypes], those over [FallbackFactor] times the price may be missing.
	InstanceTypes        []string
	Zones, CapacityTypes []string
}

// leewayOf returns the leeway that the surviving options of a node claim give around the first.
func leewayOf(options []*launchOption) *Leeway {
	first := options[0]
	if first.instanceType.Pool == nil {
		return nil
	}
	type way struct {
		instanceType       *InstanceType
		zone, capacityType string
	}
	survives := map[way]bool{}
	for _, o := range options {
		survives[way{o.instanceType, o.offering.Zone, o.offering.CapacityType}] = true
	}
	l := &Leeway{}
	everywhere := func(it *InstanceType, zones ...string) bool {
		return !slices.ContainsFunc(zones, func(zone string) bool {
			return slices.ContainsFunc(l.CapacityTypes, func(capacityType string) bool { return !survives[way{it, zone, capacityType}] })
		})
	}
	add := func(list *[]string, value string) {
		if !slices.Contains(*list, value) {
			*list = append(*list, value)
		}
	}
	for _, o := range options {
		if o.instanceType == first.instanceType && o.offering.Zone == first.offering.Zone {
			add(&l.CapacityTypes, o.offering.CapacityType)
		}
	}
	for _, o := range options {
		if o.instanceType == first.instanceType && everywhere(o.instanceType, o.offering.Zone) {
			add(&l.Zones, o.offering.Zone)
		}
	}
	for _, o := range options {
		// A pod's image is for one architecture, whether or not the pod says so.
		alike := o.node.Labels[corev1.LabelArchStable] == first.node.Labels[corev1.LabelArchStable] && (!o.instanceType.LastResort || first.instanceType.LastResort)
		if o.instanceType.Pool == first.instanceType.Pool && alike && everywhere(o.instanceType, l.Zones...) {
			add(&l.InstanceTypes, o.instanceType.Name)
		}
	}
	return l
}
