// Package catalog forwards to the package at its current import path.
//
// Deprecated: Use apportion.dev/apportion/pkg/plan/catalog.
package catalog

import (
	"io"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// These are the constants of package [catalog].
const (
	BindingsAnnotation = catalog.BindingsAnnotation
	DefaultDriverName  = catalog.DefaultDriverName
	MaxGPUs            = catalog.MaxGPUs
)

// InstanceType is [catalog.InstanceType] with the method Allocator.
type InstanceType catalog.InstanceType

// Allocator calls [catalog.Builder.InstanceType].
func (t InstanceType) Allocator(zones []string, price float64, policy Policy) (*allocator.InstanceType, error) {
	builder := catalog.Builder{Policy: policy.current()}
	return builder.InstanceType(catalog.InstanceType(t), zones, price)
}

// Policy is the earlier form of [catalog.Policy], which describes the fields.
type Policy struct {
	DriverName                       string
	DriverVersion, CUDADriverVersion string
	MIGMode                          bool
	Devices                          devicemodel.Policy
}

func (p Policy) current() catalog.Policy {
	return catalog.Policy{
		DriverName: p.DriverName, DriverVersion: p.DriverVersion, CUDADriverVersion: p.CUDADriverVersion,
		MIGMode: p.MIGMode, Devices: p.Devices.Current(),
	}
}

// Types calls [catalog.Types].
func Types() []InstanceType { return convert[InstanceType](catalog.Types()) }

// Lookup calls [catalog.Lookup].
func Lookup(name string) (InstanceType, error) {
	t, err := catalog.Lookup(name)
	return InstanceType(t), err
}

// Find calls [catalog.Find].
func Find(types []InstanceType, name string) (InstanceType, error) {
	t, err := catalog.Find(convert[catalog.InstanceType](types), name)
	return InstanceType(t), err
}

// Load calls [catalog.Load].
func Load(r io.Reader) ([]InstanceType, error) {
	types, err := catalog.Load(r)
	return convert[InstanceType](types), err
}

// LoadFile calls [catalog.LoadFile].
func LoadFile(path string) ([]InstanceType, error) {
	types, err := catalog.LoadFile(path)
	return convert[InstanceType](types), err
}

// Merge calls [catalog.Merge].
func Merge(types, own []InstanceType) []InstanceType {
	return convert[InstanceType](catalog.Merge(convert[catalog.InstanceType](types), convert[catalog.InstanceType](own)))
}

// Node calls [catalog.Node].
func Node(t InstanceType) inventory.Node {
	return catalog.Node(catalog.InstanceType(t))
}

// Templates calls [catalog.Templates].
func Templates(t InstanceType, policy Policy) ([]allocator.Template, error) {
	return catalog.Templates(catalog.InstanceType(t), policy.current())
}

// Objects calls [catalog.Objects].
func Objects(instanceType string, t allocator.Template) ([]*resourceapi.ResourceSlice, error) {
	return catalog.Objects(instanceType, t)
}

// FromObjects calls [catalog.FromObjects].
func FromObjects(objects []*resourceapi.ResourceSlice) (map[string][]allocator.Template, error) {
	return catalog.FromObjects(objects)
}

func convert[To, From InstanceType | catalog.InstanceType](from []From) []To {
	var to []To
	for _, t := range from {
		to = append(to, To(t))
	}
	return to
}
