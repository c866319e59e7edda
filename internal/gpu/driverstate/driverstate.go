// Package driverstate names what a reading says about the NVIDIA driver as a whole.
//
// [inventory.Node.Changing] is set in four cases: the driver is released, its versions differ, NVML
// has hung since the start, or the first reading has not ended. Only these functions tell them apart.
package driverstate

import "apportion.dev/apportion/pkg/gpu/inventory"

// Usable says whether claims can use the driver now.
func Usable(node inventory.Node) bool { return node.Problem == "" && !Changing(node) }

// Changing is true in all four cases. The GPUs are withheld until it ends.
func Changing(node inventory.Node) bool { return node.Changing != "" }

// Repeated says whether the reading only repeats the last one in which NVML could be used.
func Repeated(node inventory.Node) bool { return Changing(node) && !node.VersionsDiffer }

// GPUsUnknown says whether this process has had no chance to read the GPUs.
func GPUsUnknown(node inventory.Node) bool { return Changing(node) && len(node.GPUs) == 0 }
