package simulate

import (
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
)

// demandOn is the minimum demand of one pod of the class on what DaemonSets leave of an option.
func (k *podClass) demandOn(o *launchOption) demand.Demand {
	d := demand.OfResources(k.requests, o.room)
	for dimension, part := range k.devices[o.hardware] {
		if left := 1 - o.daemons.demand[dimension]; left > rounding {
			part = min(1, part/left)
		}
		d[dimension] += part
	}
	return d
}

// fractionOf is the fraction of an option that one pod takes, if it fits there alone.
func (k *podClass) fractionOf(o *launchOption) (part float64, fits bool) {
	part, fits = k.fractions[o]
	return part, fits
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
