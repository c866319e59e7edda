package pack

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
)

// demandOn is the minimum demand of one pod of the class on what DaemonSets leave of an option.
func (k *podClass) demandOn(o *newnodes.Option) demand.Demand {
	d := demand.OfResources(k.requests, o.Room)
	d.Add(k.family.demandOn(o), 1)
	return d
}

// demandOn is the part of that demand that comes from claims. The caller must not change it.
func (f *podFamily) demandOn(o *newnodes.Option) demand.Demand {
	if len(o.Daemons.Demand) == 0 {
		return f.devices[o.Hardware]
	}
	d := demand.Demand{}
	for dimension, part := range f.devices[o.Hardware] {
		if left := 1 - o.Daemons.Demand[dimension]; left > rounding {
			part = min(1, part/left)
		}
		d[dimension] = part
	}
	return d
}

// doesNotFit is the fraction of an option on which a pod does not fit.
const doesNotFit = -1

// fractionOf is the fraction of an option that one pod takes, if it fits there alone.
func (k *podClass) fractionOf(o *newnodes.Option) (part float64, fits bool) {
	if len(k.fractions) == 0 || k.fractions[o.Index] == doesNotFit {
		return 0, false
	}
	return k.fractions[o.Index], true
}

// setOptions says which options pods of the class may get, and measures the class on them.
func (k *podClass) setOptions(options []*newnodes.Option) {
	k.options, k.size, k.value = options, 1, newnodes.UnknownPrice
	k.measureDevices()
	for _, name := range slices.Sorted(maps.Keys(k.requests)) {
		k.measureResource(name)
	}
	for _, o := range options {
		if o.Offering.Unavailable {
			continue
		}
		part := k.fractions[o.Index]
		k.size = min(k.size, part)
		if o.Cost() != newnodes.UnknownPrice && o.Offering.Count == nil {
			k.value = min(k.value, o.Cost()*part)
		}
	}
	if k.value == newnodes.UnknownPrice {
		k.value = 0
	}
}

// measureDevices starts fractions, minDemand and cost with the demand of the claims.
func (k *podClass) measureDevices() {
	// Options with the same DaemonSet pods, which are on the same hardware, differ only in price.
	type measure struct {
		demand      demand.Demand
		most, price float64
		available   bool
	}
	measures := map[*newnodes.DaemonPods]*measure{}
	for _, o := range k.options {
		m := measures[o.Daemons]
		if m == nil {
			m = &measure{demand: k.family.demandOn(o), price: newnodes.UnknownPrice}
			for _, part := range m.demand {
				m.most = max(m.most, part)
			}
			measures[o.Daemons] = m
		}
		k.fractions[o.Index] = m.most
		if !o.Offering.Unavailable {
			m.available, m.price = true, min(m.price, o.Cost())
		}
	}
	k.minDemand, k.cost = nil, nil
	for _, m := range measures {
		if m.available {
			k.minDemand = demand.Min(k.minDemand, m.demand)
		}
		if m.price != newnodes.UnknownPrice {
			cost := make(demand.Demand, len(m.demand))
			cost.Add(m.demand, m.price)
			k.cost = demand.Min(k.cost, cost)
		}
	}
}

// measureResource adds one resource to fractions, minDemand and cost.
func (k *podClass) measureResource(name corev1.ResourceName) {
	request, least, cheapest := k.requests[name], newnodes.UnknownPrice, newnodes.UnknownPrice
	for _, o := range k.options {
		part := deviceset.Ratio(request, o.Room[name])
		k.fractions[o.Index] = max(k.fractions[o.Index], part)
		if o.Offering.Unavailable {
			continue
		}
		least = min(least, part)
		if o.Cost() != newnodes.UnknownPrice {
			cheapest = min(cheapest, o.Cost()*part)
		}
	}
	if least > 0 && k.minDemand != nil {
		k.minDemand[string(name)] = least
	}
	if cheapest > 0 && k.cost != nil {
		k.cost[string(name)] = cheapest
	}
}
