// Package devicemodel has the policy that the deprecated package catalog takes, and the names
// in the templates that it returns.
//
// Deprecated: Use apportion.dev/apportion/pkg/gpu/devicemodel.
package devicemodel

import (
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// These are the constants of package [devicemodel].
const (
	AttributeType                  = devicemodel.AttributeType
	AttributeUUID                  = devicemodel.AttributeUUID
	AttributeParentUUID            = devicemodel.AttributeParentUUID
	AttributeProfile               = devicemodel.AttributeProfile
	AttributeProductName           = devicemodel.AttributeProductName
	AttributeBrand                 = devicemodel.AttributeBrand
	AttributeArchitecture          = devicemodel.AttributeArchitecture
	AttributeCUDAComputeCapability = devicemodel.AttributeCUDAComputeCapability
	AttributeDriverVersion         = devicemodel.AttributeDriverVersion
	AttributeCUDADriverVersion     = devicemodel.AttributeCUDADriverVersion
	AttributeNVLinkDomain          = devicemodel.AttributeNVLinkDomain
	AttributeMIGCapable            = devicemodel.AttributeMIGCapable
	AttributeMemoryEnforcement     = devicemodel.AttributeMemoryEnforcement
	TypeGPU                        = devicemodel.TypeGPU
	TypeMIG                        = devicemodel.TypeMIG
	CapacityMemory                 = devicemodel.CapacityMemory
	CapacityShares                 = devicemodel.CapacityShares
	CapacityComputePercent         = devicemodel.CapacityComputePercent
	CapacityMultiprocessors        = devicemodel.CapacityMultiprocessors
	CapacityCopyEngines            = devicemodel.CapacityCopyEngines
	CapacityDecoders               = devicemodel.CapacityDecoders
	CapacityEncoders               = devicemodel.CapacityEncoders
	CapacityJPEGEngines            = devicemodel.CapacityJPEGEngines
	CapacityOFAEngines             = devicemodel.CapacityOFAEngines
	CounterMultiprocessors         = devicemodel.CounterMultiprocessors
	CounterCopyEngines             = devicemodel.CounterCopyEngines
	CounterDecoders                = devicemodel.CounterDecoders
	CounterEncoders                = devicemodel.CounterEncoders
	CounterJPEGEngines             = devicemodel.CounterJPEGEngines
	CounterOFAEngines              = devicemodel.CounterOFAEngines
	MemoryEnforcementNVML          = devicemodel.MemoryEnforcementNVML
	MemoryEnforcementNone          = devicemodel.MemoryEnforcementNone
)

// These are the types of package [devicemodel].
type (
	ProductPolicy = devicemodel.ProductPolicy
	SharingPolicy = devicemodel.SharingPolicy
)

// Policy is the earlier form of [devicemodel.Policy], which describes the fields.
type Policy struct {
	Exclude           []string
	MemoryEnforcement string
	NoPartitions      bool
	NoShares          bool
	Sharing           SharingPolicy
	Products          []ProductPolicy
	TaintDomain       string
	Held              []HeldPartition
	Missing           []MissingPartition
}

// HeldPartition is an [inventory.Partition] with the ID of its GPU instance.
type HeldPartition struct {
	GPU, Profile string
	Start        int
	GPUInstance  int
}

// MissingPartition is the earlier form of [inventory.Partition].
type MissingPartition struct {
	GPU, Profile string
	Start        int
}

// Current converts the policy to its current form.
func (p Policy) Current() devicemodel.Policy {
	current := devicemodel.Policy{
		Exclude: p.Exclude, MemoryEnforcement: p.MemoryEnforcement, NoPartitions: p.NoPartitions, NoShares: p.NoShares,
		Sharing: p.Sharing, Products: p.Products, TaintDomain: p.TaintDomain, Held: map[inventory.Partition]int{},
	}
	for _, held := range p.Held {
		current.Held[inventory.Partition{GPU: held.GPU, Profile: held.Profile, Start: held.Start}] = held.GPUInstance
	}
	for _, missing := range p.Missing {
		current.Missing = append(current.Missing, inventory.Partition(missing))
	}
	return current
}

// Validate calls [devicemodel.Policy.Validate].
func (p Policy) Validate() error { return p.Current().Validate() }
