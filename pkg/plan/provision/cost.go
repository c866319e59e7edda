package provision

import (
	"cmp"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// costOf is an instance type's price, or else its estimated cost. That only ranks types: Karpenter chooses
// among those of a NodeClaim by real prices.
func costOf(it *simulate.InstanceType) float64 {
	if given := cmp.Or(it.Price, it.EstimatedCost); given > 0 {
		return given
	}
	known, err := catalog.Lookup(it.Name)
	if err != nil {
		gpus := it.Capacity[simulate.ResourceGPUs]
		known = catalog.InstanceType{GPUs: int(gpus.Value()), CPUs: int(it.Allocatable.Cpu().Value()), MemoryMiB: it.Allocatable.Memory().Value() >> 20}
	}
	return catalog.EstimatedCost(known)
}
