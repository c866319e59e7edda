package catalog

import (
	"cmp"
)

// The weights of a relative cost. They are this project's estimates, on the scale of dollars an hour
// on demand, and only rank instance types.
const (
	ofCPU            = 0.03
	ofGiB            = 0.004
	ofMultiprocessor = 0.005
	ofGPUGiB         = 0.01
	// nvlinkFactor is how much dearer a GPU for training is than its size alone would make it.
	nvlinkFactor = 3.5
	// ofUnknownGPU is for a type without a product.
	ofUnknownGPU = 1.0
)

// EstimatedCost estimates the cost of an instance type from its size.
func EstimatedCost(t InstanceType) float64 {
	gpu := ofMultiprocessor*float64(t.Product.Multiprocessors) + ofGPUGiB*float64(t.Product.Memory.TotalMiB)/1024
	if t.Product.NVLink.Links > 0 {
		gpu *= nvlinkFactor
	}
	return cmp.Or(gpu, ofUnknownGPU)*float64(t.GPUs) + ofCPU*float64(t.CPUs) + ofGiB*float64(t.MemoryMiB)/1024
}
