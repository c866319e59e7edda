package catalog

import (
	"cmp"
)

// The weights of a relative cost. They are this project's estimates, on the scale of dollars an hour
// on demand, and only rank instance types.
const (
	costOfCPU            = 0.03
	costOfGiB            = 0.004
	costOfMultiprocessor = 0.005
	costOfGPUGiB         = 0.01
	// nvlinkFactor is how much dearer a GPU for training is than its size alone would make it.
	nvlinkFactor = 3.5
	// costOfUnknownGPU is for a type without a product.
	costOfUnknownGPU = 1.0
)

// EstimatedCost estimates the cost of an instance type from its size, for where no price is given.
func EstimatedCost(t InstanceType) float64 {
	gpu := costOfMultiprocessor*float64(t.Product.Multiprocessors) + costOfGPUGiB*float64(t.Product.Memory.TotalMiB)/1024
	if t.Product.NVLink.Links > 0 {
		gpu *= nvlinkFactor
	}
	return cmp.Or(gpu, costOfUnknownGPU)*float64(t.GPUs) + costOfCPU*float64(t.CPUs) + costOfGiB*float64(t.MemoryMiB)/1024
}
