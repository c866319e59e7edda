package solver

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// poolID names a pool. Pools of different drivers may have the same name.
type poolID struct {
	driver, name draapi.UniqueString
}

func (id poolID) String() string { return id.driver.String() + "/" + id.name.String() }

// pool is a pool as one node sees it. It is immutable except for its caches. Its devices are
// read when they are first needed: see [pool.ready].
type pool struct {
	id       poolID
	template bool
	// incomplete pools, whose slices are not all published, have no devices.
	incomplete bool
	// late pools have devices with binding conditions and are tried last.
	late bool
	// size is the number of devices, or less if the pool is invalid.
	size int
	// shape is equal for templates that differ only in names, and unique for each pool of the
	// cluster.
	shape shapeID

	once   sync.Once
	cache  *fit.Cache
	source poolSource

	// The remaining fields are set once the pool is ready. Invalid pools, whose slices break a
	// rule, have no devices.
	invalid error
	// devices are those that the node reaches, in publishing order.
	devices []Device
	// counters are those of all counter sets.
	counters []counter
	// foreign are devices that other nodes reach and that consume the pool's counters.
	foreign []foreignDevice
	// bound are synthetic values: attribute -> device -> group, 0 for none.
	bound map[resourceapi.FullyQualifiedName][]int32

	matches    memo[*fit.Filter, *matches]
	attributes memo[resourceapi.FullyQualifiedName, []value]
}

// counter is one counter of a counter set of a pool.
type counter struct {
	set, name string
	value     fit.Amount
}

// charge is what a device takes of a counter of its pool.
type charge struct {
	counter int32
	amount  fit.Amount
}

type foreignDevice struct {
	name    draapi.UniqueString
	charges []charge
}

// reach says whether the node reaches a device, or why its node selector cannot be read.
type reach struct {
	reached bool
	err     error
}

// perPool bounds what is remembered of one pool.
const perPool = 256

// memo remembers the results of a function. It may be used by several goroutines.
type memo[K comparable, V any] struct {
	entries sync.Map
	count   atomic.Int64
}

// get returns the entry for a key. What compute does not call complete is not remembered.
func (m *memo[K, V]) get(key K, compute func() (v V, complete bool)) V {
	if v, ok := m.entries.Load(key); ok {
		return v.(V)
	}
	computed, complete := compute()
	if !complete {
		return computed
	}
	if m.count.Add(1) > perPool {
		m.entries.Clear()
		m.count.Store(1)
	}
	v, _ := m.entries.LoadOrStore(key, computed)
	return v.(V)
}

// poolSource is what a pool is made of.
type poolSource struct {
	slices []sliceSource
	// foreign are devices that the node does not reach.
	foreign [][]resourceapi.Device
	sets    []resourceapi.CounterSet
}

// sliceSource is one slice whose devices the node reaches, or some of them.
type sliceSource struct {
	devices []resourceapi.Device
	// nodeName and nodeSelector say which nodes reach the slice, unless that is set per device.
	nodeName     string
	nodeSelector *corev1.NodeSelector
	each         []reach
}

func newPool(cache *fit.Cache, id poolID, template bool, source poolSource) *pool {
	p := &pool{id: id, template: template, cache: cache, source: source}
	for _, slice := range source.slices {
		p.size += len(slice.devices)
		p.late = p.late || slices.ContainsFunc(slice.devices, func(d resourceapi.Device) bool { return d.BindingConditions != nil })
	}
	return p
}

// ready reads the pool's devices. A pool that breaks a rule which the API server cannot
// check is invalid, and its devices are not used.
func (p *pool) ready() *pool {
	p.once.Do(func() {
		if p.invalid = p.fill(p.source); p.invalid != nil {
			p.devices, p.counters, p.foreign = nil, nil, nil
		}
		p.source = poolSource{}
	})
	return p
}

func (p *pool) fill(src poolSource) error {
	sets, err := p.fillCounters(src.sets)
	if err != nil {
		return err
	}
	p.devices = make([]Device, p.size)
	next, seen := p.devices, make(map[string]bool, p.size)
	for _, slice := range src.slices {
		for j := range slice.devices {
			if name := slice.devices[j].Name; seen[name] {
				return fmt.Errorf("duplicate device name %s", name)
			}
			seen[slice.devices[j].Name] = true
			charges, err := sets.charges(&slice.devices[j])
			if err != nil {
				return err
			}
			d := &next[0]
			p.fillDevice(d, &slice.devices[j])
			d.index, d.charges = len(p.devices)-len(next), charges
			d.NodeName, d.NodeSelector, d.reach.reached = slice.nodeName, slice.nodeSelector, true
			if slice.each != nil {
				d.NodeName, d.NodeSelector, d.reach = ptr.Deref(d.spec.NodeName, ""), d.spec.NodeSelector, slice.each[j]
			}
			next = next[1:]
		}
	}
	for _, devices := range src.foreign {
		for j := range devices {
			charges, err := sets.charges(&devices[j])
			if err != nil {
				return err
			}
			if len(charges) > 0 {
				p.foreign = append(p.foreign, foreignDevice{name: draapi.MakeUniqueString(devices[j].Name), charges: charges})
			}
		}
	}
	return nil
}

func (p *pool) fillDevice(d *Device, spec *resourceapi.Device) {
	d.pool, d.spec = p, spec
	d.ID = schedulerapi.DeviceID{Driver: p.id.driver, Pool: p.id.name, Device: draapi.MakeUniqueString(spec.Name)}
	d.Template = p.template
	d.BindsToNode = ptr.Deref(spec.BindsToNode, false)
	d.content = p.cache.Content(p.id.driver.String(), spec)
	d.shared, d.capacities = ptr.Deref(spec.AllowMultipleAllocations, false), d.content.Capacities
	d.consumes = len(spec.ConsumesCounters) > 0
}

// counterSets finds the counters of a pool by set name and counter name.
type counterSets map[string]map[string]int32

func (p *pool) fillCounters(sets []resourceapi.CounterSet) (counterSets, error) {
	if len(sets) == 0 {
		return nil, nil
	}
	result := make(counterSets, len(sets))
	for _, set := range sets {
		if _, ok := result[set.Name]; ok {
			return nil, fmt.Errorf("duplicate counter set name %s", set.Name)
		}
		indices := make(map[string]int32, len(set.Counters))
		result[set.Name] = indices
		for _, name := range slices.Sorted(maps.Keys(set.Counters)) {
			indices[name] = int32(len(p.counters))
			p.counters = append(p.counters, counter{set: set.Name, name: name, value: fit.NewAmount(set.Counters[name].Value)})
		}
	}
	return result, nil
}

// charges is what a device takes of each counter, in the order of the counters.
func (s counterSets) charges(d *resourceapi.Device) ([]charge, error) {
	var result []charge
	for _, consumption := range d.ConsumesCounters {
		set, ok := s[consumption.CounterSet]
		if !ok {
			return nil, fmt.Errorf("counter set %s not found", consumption.CounterSet)
		}
		result = slices.Grow(result, len(consumption.Counters))
		for name, c := range consumption.Counters {
			index, ok := set[name]
			if !ok {
				return nil, fmt.Errorf("counter %s not found in counter set %s", name, consumption.CounterSet)
			}
			at := slices.IndexFunc(result, func(c charge) bool { return c.counter == index })
			if at < 0 {
				result = append(result, charge{counter: index, amount: fit.NewAmount(c.Value)})
			} else {
				result[at].amount = result[at].amount.Plus(fit.NewAmount(c.Value))
			}
		}
	}
	slices.SortFunc(result, func(a, b charge) int { return cmp.Compare(a.counter, b.counter) })
	return result, nil
}

// value is an attribute's value as constraints compare it.
type value struct {
	kind valueKind
	text string
	n    int64
	list *[]value
}

type valueKind uint8

const (
	// missing is for a device without the attribute.
	missing valueKind = iota
	// unknown is for an attribute without a value.
	unknown
	textValue
	intValue
	boolValue
	versionValue
	// boundValue is for devices that are known to share a value later.
	boundValue
	// listValue is for a list of several values, which list has.
	listValue
)

// values are an attribute's values for the pool's devices.
func (p *pool) values(name resourceapi.FullyQualifiedName) []value {
	return p.ready().attributes.get(name, func() ([]value, bool) {
		result := make([]value, len(p.devices))
		for i := range p.devices {
			v := valueOf(p.devices[i].content.Attribute(name))
			if v.kind == missing && p.bound[name] != nil && p.bound[name][i] > 0 {
				v = value{kind: boundValue, n: int64(p.bound[name][i])}
			}
			result[i] = v
		}
		return result, true
	})
}

func valueOf(a *resourceapi.DeviceAttribute) value {
	switch {
	case a == nil:
		return value{}
	case a.StringValue != nil:
		return value{kind: textValue, text: *a.StringValue}
	case a.IntValue != nil:
		return value{kind: intValue, n: *a.IntValue}
	case a.BoolValue != nil && *a.BoolValue:
		return value{kind: boolValue, n: 1}
	case a.BoolValue != nil:
		return value{kind: boolValue}
	case a.VersionValue != nil:
		return value{kind: versionValue, text: *a.VersionValue}
	}
	return valueOfList(a)
}

// shapeID is a number for pools that look alike.
type shapeID uint64

// lastPool numbers the pools of clusters, each of which has its own shape. Templates get even
// numbers.
var lastPool atomic.Uint64

func newPoolShape() shapeID { return shapeID(lastPool.Add(1)<<1 | 1) }

// templateShape is equal for templates that differ in nothing but names of pools,
// devices and counter sets.
func (p *pool) templateShape(cache *fit.Cache) shapeID {
	key := strconv.AppendQuote(nil, p.id.driver.String())
	if p.incomplete {
		key = append(key, 'i')
	}
	for i := range p.devices {
		d := &p.devices[i]
		key = binary.AppendUvarint(append(key, 'd'), d.content.Serial)
		for _, t := range d.spec.Taints {
			key = fmt.Appendf(key, "%q%q%q", t.Key, t.Value, t.Effect)
		}
		for _, c := range d.charges {
			key = binary.AppendUvarint(append(key, 'c'), uint64(c.counter))
			key = c.amount.AppendTo(key)
		}
		if d.consumes {
			key = append(key, 'C')
		}
		if d.spec.BindingConditions != nil {
			key = append(key, 'b')
		}
	}
	for _, c := range p.counters {
		key = c.value.AppendTo(append(key, 'v'))
	}
	for _, name := range slices.Sorted(maps.Keys(p.bound)) {
		key = strconv.AppendQuote(append(key, 'g'), string(name))
		for _, group := range p.bound[name] {
			key = binary.AppendUvarint(key, uint64(group))
		}
	}
	return shapeID(cache.Number(key) << 1)
}
