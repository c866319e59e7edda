package simulate

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
)

// demandOn is the minimum demand of one pod of the class on what DaemonSets leave of an option.
func (k *podClass) demandOn(o *launchOption) demand.Demand {
	d := demand.OfResources(k.requests, o.room)
	d.Add(k.family.demandOn(o), 1)
	return d
}

// demandOn is the part of that demand that comes from claims. The caller must not change it.
func (f *podFamily) demandOn(o *launchOption) demand.Demand {
	if len(o.daemons.demand) == 0 {
		return f.devices[o.hardware]
	}
	d := demand.Demand{}
	for dimension, part := range f.devices[o.hardware] {
		if left := 1 - o.daemons.demand[dimension]; left > rounding {
			part = min(1, part/left)
		}
		d[dimension] = part
	}
	return d
}

// doesNotFit is the fraction of an option on which a pod does not fit.
const doesNotFit = -1

// fractionOf is the fraction of an option that one pod takes, if it fits there alone.
func (k *podClass) fractionOf(o *launchOption) (part float64, fits bool) {
	if len(k.fractions) == 0 || k.fractions[o.index] == doesNotFit {
		return 0, false
	}
	return k.fractions[o.index], true
}

// setOptions says which options pods of the class may get, and measures the class on them.
func (k *podClass) setOptions(options []*launchOption) {
	k.options, k.size, k.value = options, 1, unknownPrice
	k.measureDevices()
	for _, name := range slices.Sorted(maps.Keys(k.requests)) {
		k.measureResource(name)
	}
	for _, o := range options {
		if o.offering.Unavailable {
			continue
		}
		part := k.fractions[o.index]
		k.size = min(k.size, part)
		if o.price() != unknownPrice && o.offering.Count == nil {
			k.value = min(k.value, o.price()*part)
		}
	}
	if k.value == unknownPrice {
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
	measures := map[*daemonPods]*measure{}
	for _, o := range k.options {
		m := measures[o.daemons]
		if m == nil {
			m = &measure{demand: k.family.demandOn(o), price: unknownPrice}
			for _, part := range m.demand {
				m.most = max(m.most, part)
			}
			measures[o.daemons] = m
		}
		k.fractions[o.index] = m.most
		if !o.offering.Unavailable {
			m.available, m.price = true, min(m.price, o.price())
		}
	}
	k.minDemand, k.cost = nil, nil
	for _, m := range measures {
		if m.available {
			k.minDemand = demand.Min(k.minDemand, m.demand)
		}
		if m.price != unknownPrice {
			cost := make(demand.Demand, len(m.demand))
			cost.Add(m.demand, m.price)
			k.cost = demand.Min(k.cost, cost)
		}
	}
}

// measureResource adds one resource to fractions, minDemand and cost.
func (k *podClass) measureResource(name corev1.ResourceName) {
	request, least, cheapest := k.requests[name], unknownPrice, unknownPrice
	for _, o := range k.options {
		part := noderesources.Ratio(request, o.room[name])
		k.fractions[o.index] = max(k.fractions[o.index], part)
		if o.offering.Unavailable {
			continue
		}
		least = min(least, part)
		if o.price() != unknownPrice {
			cheapest = min(cheapest, o.price()*part)
		}
	}
	if least > 0 && k.minDemand != nil {
		k.minDemand[string(name)] = least
	}
	if cheapest > 0 && k.cost != nil {
		k.cost[string(name)] = cheapest
	}
}
