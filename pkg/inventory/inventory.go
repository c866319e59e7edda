// Package inventory has the types that the deprecated package catalog returns.
//
// Deprecated: Use apportion.dev/apportion/pkg/gpu/inventory.
package inventory

import "apportion.dev/apportion/pkg/gpu/inventory"

// These are the types of package [inventory].
type (
	GPU          = inventory.GPU
	MIG          = inventory.MIG
	MIGInstance  = inventory.MIGInstance
	MIGPlacement = inventory.MIGPlacement
	MIGProfile   = inventory.MIGProfile
	NVLink       = inventory.NVLink
	Node         = inventory.Node
	Version      = inventory.Version
	XID          = inventory.XID
)
