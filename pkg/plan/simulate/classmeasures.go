package simulate

import (
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
)

// demandOn is the minimum demand of one pod of the class on what DaemonSets leave of an option.
func (k *podClass) demandOn(o *launchOption) demand.Demand {
	d := demand.OfResources(k.requests, o.room)
	for dimension, part := range k.family.devices[o.hardware] {
		if left := 1 - o.daemons.demand[dimension]; left > rounding {
			part = min(1, part/left)
		}
		d[dimension] += part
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
	k.options, k.minDemand, k.cost, k.size, k.value = options, nil, nil, 1, unknownPrice
	for _, o := range options {
		k.add(o, k.demandOn(o))
	}
	if k.value == unknownPrice {
		k.value = 0
	}
}

// add records a pod's demand on an option.
func (k *podClass) add(o *launchOption, d demand.Demand) {
	part := 0.0
	for _, of := range d {
		part = max(part, of)
	}
	k.fractions[o.index] = part
	if o.offering.Unavailable {
		return
	}
	k.minDemand, k.size = demand.Min(k.minDemand, d), min(k.size, part)
	if price := o.price(); price != unknownPrice {
		cost := demand.Demand{}
		cost.Add(d, price)
		k.cost = demand.Min(k.cost, cost)
		if o.offering.Count == nil {
			k.value = min(k.value, price*part)
		}
	}
}
