// Package products forwards to the package at its current import path.
//
// Deprecated: Use apportion.dev/apportion/pkg/gpu/products.
package products

import "apportion.dev/apportion/pkg/gpu/products"

// These are the constants of package [products].
const (
	TopologyNone   = products.TopologyNone
	TopologyBridge = products.TopologyBridge
	TopologyMesh   = products.TopologyMesh
	TopologySwitch = products.TopologySwitch
)

// These are the lists of package [products].
var (
	Architectures = products.Architectures
	Brands        = products.Brands
	Topologies    = products.Topologies
)

// These are the types of package [products].
type (
	Clocks     = products.Clocks
	Engines    = products.Engines
	MIG        = products.MIG
	Memory     = products.Memory
	NVLink     = products.NVLink
	PCI        = products.PCI
	Placements = products.Placements
	Power      = products.Power
	Product    = products.Product
	Profile    = products.Profile
	Topology   = products.Topology
)

// All calls [products.All].
func All() []Product {
	return products.All()
}

// Lookup calls [products.Lookup].
func Lookup(name string) (Product, error) {
	return products.Lookup(name)
}
