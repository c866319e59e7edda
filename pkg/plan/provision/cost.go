package provision

import (
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// The weights of a relative cost. They are this project's estimates, on the scale of dollars an hour
// on demand, and only rank instance types: Karpenter chooses among those of a NodeClaim by real prices.
const (
	costOfCPU            = 0.03
	costOfGiB            = 0.004
	costOfMultiprocessor = 0.005
	costOfGPUGiB         = 0.01
	// nvlinkFactor is how much dearer a GPU for training is than its size alone would make it.
	nvlinkFactor = 3.5
	// costOfUnknownGPU is for a type that is not in the catalog.
	costOfUnknownGPU = 1.0
)

// costOf is an instance type's price, or else its relative cost.
func costOf(it *simulate.InstanceType) float64 {
	if it.Price > 0 {
		return it.Price
	}
	known, err := catalog.Lookup(it.Name)
	if err != nil {
		gpus := it.Capacity[simulate.ResourceGPUs]
		return costOfUnknownGPU*gpus.AsApproximateFloat64() + costOfCPU*it.Allocatable.Cpu().AsApproximateFloat64() + costOfGiB*it.Allocatable.Memory().AsApproximateFloat64()/(1<<30)
	}
	gpu := costOfMultiprocessor*float64(known.Product.Multiprocessors) + costOfGPUGiB*float64(known.Product.Memory.TotalMiB)/1024
	if known.Product.NVLink.Links > 0 {
		gpu *= nvlinkFactor
	}
	return gpu*float64(known.GPUs) + costOfCPU*float64(known.CPUs) + costOfGiB*float64(known.MemoryMiB)/1024
}
