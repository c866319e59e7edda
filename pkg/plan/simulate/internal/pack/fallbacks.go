package pack

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// canReplace says whether a cloud may launch one option in place of another without harm to the plan.
func canReplace(o, first *newnodes.Option) bool {
	same := func(key string) bool { return o.Node.Labels[key] == first.Node.Labels[key] }
	return o.Type != first.Type && o.Type.Pool == first.Type.Pool && same(corev1.LabelTopologyZone) && same(model.CapacityTypeLabel) &&
		o.Cost() != newnodes.UnknownPrice && o.Cost() <= first.Cost()*model.FallbackFactor &&
		slices.EqualFunc(o.Charges, first.Charges, func(a, b newnodes.QuotaCharge) bool { return a.Quota == b.Quota && a.Takes <= b.Takes })
}

// leewayOf returns the leeway that the surviving options of a node claim give around the first.
func leewayOf(options []*newnodes.Option) *model.Leeway {
	first := options[0]
	if first.Type.Pool == nil {
		return nil
	}
	type way struct {
		instanceType       *model.InstanceType
		zone, capacityType string
	}
	survives := map[way]bool{}
	for _, o := range options {
		survives[way{o.Type, o.Offering.Zone, o.Offering.CapacityType}] = true
	}
	l := &model.Leeway{}
	everywhere := func(it *model.InstanceType, zones ...string) bool {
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
		if o.Type == first.Type && o.Offering.Zone == first.Offering.Zone {
			add(&l.CapacityTypes, o.Offering.CapacityType)
		}
	}
	for _, o := range options {
		if o.Type == first.Type && everywhere(o.Type, o.Offering.Zone) {
			add(&l.Zones, o.Offering.Zone)
		}
	}
	for _, o := range options {
		// A pod's image is for one architecture, whether or not the pod says so.
		alike := o.Node.Labels[corev1.LabelArchStable] == first.Node.Labels[corev1.LabelArchStable] && (!o.Type.LastResort || first.Type.LastResort)
		if o.Type.Pool == first.Type.Pool && alike && everywhere(o.Type, l.Zones...) {
			add(&l.InstanceTypes, o.Type.Name)
		}
	}
	return l
}
