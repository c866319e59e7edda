// Package allocator forwards to the package at its current import path.
//
// Deprecated: Use apportion.dev/apportion/pkg/plan/allocator.
package allocator

import (
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// These are the constants of package [allocator].
const (
	DefaultBudget = allocator.DefaultBudget
	Predict       = allocator.Predict
	BestFit       = allocator.BestFit
)

// These are the types of package [allocator].
type (
	Alternative      = allocator.Alternative
	Binding          = allocator.Binding
	Cache            = allocator.Cache
	ClaimAllocation  = allocator.ClaimAllocation
	DeviceAllocation = allocator.DeviceAllocation
	Dropped          = allocator.Dropped
	InstanceType     = allocator.InstanceType
	Options          = allocator.Options
	Placement        = allocator.Placement
	Policy           = allocator.Policy
	Result           = allocator.Result
	Survivor         = allocator.Survivor
	Target           = allocator.Target
	Template         = allocator.Template
	TemplateSlice    = allocator.TemplateSlice
	UnusedDevice     = allocator.UnusedDevice
)

// Allocator is [allocator.Allocator] with the earlier signature of Alternatives.
type Allocator struct{ current }

// current is embedded so that its methods are promoted to *Allocator.
type current = *allocator.Allocator

// New calls [allocator.New].
func New(options Options) (*Allocator, error) {
	a, err := allocator.New(options)
	if err != nil {
		return nil, err
	}
	return &Allocator{a}, nil
}

// Alternatives returns all that a target may still become.
func (a *Allocator) Alternatives(target string) []Alternative {
	return a.current.Alternatives(target)
}

// NewCache calls [allocator.NewCache].
func NewCache() *Cache {
	return allocator.NewCache()
}

// Allocated calls [allocator.Allocated].
func Allocated(claims []*resourceapi.ResourceClaim, departing map[types.UID]bool) schedulerapi.AllocatedState {
	return allocator.Allocated(claims, departing)
}

// Departs calls [allocator.Departs].
func Departs(claim *resourceapi.ResourceClaim, departing map[types.UID]bool) bool {
	return allocator.Departs(claim, departing)
}
