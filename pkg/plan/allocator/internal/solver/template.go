package solver

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// Template is a pool that a driver will publish on a node that does not exist yet. It
// is immutable and may be part of many [Pools].
type Template struct {
	pool *pool
}

// NewTemplate reads a template of a pool, whose name may be empty. It fails if the
// slices break a rule of pools (device names, counter sets), or a binding names what is
// not there.
func NewTemplate(cache *fit.Cache, driver, pool string, slices []TemplateSlice, bindings []Binding) (*Template, error) {
	p, err := newTemplatePool(cache, driver, pool, slices)
	if err == nil {
		err = p.bind(bindings)
	}
	if err != nil {
		return nil, fmt.Errorf("template of driver %s: %w", driver, err)
	}
	p.shape = p.templateShape(cache)
	return &Template{pool: p}, nil
}

func newTemplatePool(cache *fit.Cache, driver, name string, slices []TemplateSlice) (*pool, error) {
	id := poolID{driver: draapi.MakeUniqueString(driver), name: draapi.MakeUniqueString(name)}
	src := poolSource{}
	for i, slice := range slices {
		if len(slice.Devices) > 0 && len(slice.SharedCounters) > 0 {
			return nil, fmt.Errorf("slice %d has both devices and counter sets, put them into slices of their own", i)
		}
		if usesCompatibilityGroups(slice.Devices) {
			// kube-scheduler ignores such a slice, so the pool stays incomplete for it.
			return &pool{id: id, template: true, incomplete: true}, nil
		}
		src.sets = append(src.sets, slice.SharedCounters...)
		src.slices = append(src.slices, sliceSource{devices: slice.Devices})
	}
	p := newPool(cache, id, true, src)
	return p, p.ready().invalid
}

// bind numbers groups of devices that will share a value of an attribute: the devices of one
// binding and, since equality is transitive, of all bindings that have a device in common.
func (p *pool) bind(bindings []Binding) error {
	index := make(map[string]int, len(p.devices))
	for i := range p.devices {
		index[p.devices[i].ID.Device.String()] = i
	}
	named := make(map[resourceapi.FullyQualifiedName]groups)
	for n, binding := range bindings {
		if binding.Attribute == "" {
			return fmt.Errorf("binding %d names no attribute", n)
		}
		if named[binding.Attribute] == nil {
			// Device i has number i+1 here. Those that no binding names stay with number 0.
			named[binding.Attribute] = make(groups, len(p.devices)+1)
		}
		groups, first := named[binding.Attribute], int32(0)
		for _, name := range binding.Devices {
			i, ok := index[name]
			switch {
			case !ok && p.incomplete:
				continue
			case !ok:
				return fmt.Errorf("binding of %s names device %s, which the template does not have", binding.Attribute, name)
			case groups[i+1] == 0:
				groups[i+1] = int32(i + 1)
			}
			if first == 0 {
				first = int32(i + 1)
			}
			groups.join(first, int32(i+1))
		}
	}
	for attribute, groups := range named {
		if p.bound == nil {
			p.bound = make(map[resourceapi.FullyQualifiedName][]int32, len(named))
		}
		for i := range p.devices {
			p.bound[attribute] = append(p.bound[attribute], groups.first(int32(i+1)))
		}
	}
	return nil
}

// Pools are the pools that a node reaches, in the order in which kube-scheduler tries
// them. The zero value has none.
type Pools struct {
	pools []*pool
}

// WithTemplates adds pools of templates: by driver name, after the pools of the same
// driver in the cluster, and all pools with binding conditions last.
func (p Pools) WithTemplates(templates ...*Template) Pools {
	result := make([]*pool, 0, len(p.pools)+len(templates))
	result = append(result, p.pools...)
	for _, t := range templates {
		result = append(result, t.pool)
	}
	sortPools(result)
	return Pools{pools: result}
}

func sortPools(pools []*pool) {
	slices.SortStableFunc(pools, func(a, b *pool) int {
		return cmp.Or(
			order(a.late, b.late),
			cmp.Compare(a.id.driver.String(), b.id.driver.String()),
			order(a.template, b.template),
			cmp.Compare(a.id.name.String(), b.id.name.String()),
		)
	})
}

// order sorts false before true.
func order(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// Shape is equal for pools that differ only in the names of templates' pools, devices and
// counter sets: they have the same answer, with devices matched by position, if the same
// devices are in use.
type Shape string

// Shape is the shape of the pools. A cluster's pool is equal only to itself.
func (p Pools) Shape() Shape {
	key := make([]byte, 0, 8*len(p.pools))
	for _, pool := range p.pools {
		key = binary.BigEndian.AppendUint64(key, uint64(pool.shape))
	}
	return Shape(key)
}
