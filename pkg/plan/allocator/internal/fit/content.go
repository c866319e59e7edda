package fit

import (
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	dracel "k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/utils/ptr"
)

// Content is what selectors and capacity requests can see of a device. Devices that look the
// same to them share one Content.
type Content struct {
	// Serial is unique to the content.
	Serial uint64
	// Capacities are ordered by name.
	Capacities []Capacity
	input      dracel.Device
	cache      *Cache

	mu sync.Mutex
	// epoch is the cache's epoch when the results were computed.
	epoch    int64
	selected map[*expression]selected
	verdicts map[*Filter]*Verdict
}

// Capacity is one capacity of a device.
type Capacity struct {
	Name  resourceapi.QualifiedName
	Value Amount
	spec  resourceapi.DeviceCapacity
}

// capacitySet is shared by all contents that have these capacities. GPUs of one product differ only in
// their attributes. Nothing modifies it.
type capacitySet struct {
	serial uint64
	all    []Capacity
}

// SelectorError is the error of a CEL expression that fails on a device.
type SelectorError struct {
	error
	Expression string
}

// selected is the result of a CEL expression for a content.
type selected struct {
	matches bool
	err     error
}

// Content interns the content of a driver's device.
func (c *Cache) Content(driver string, d *resourceapi.Device) *Content {
	key := make([]byte, 0, 1024)
	capacities := intern(c, &c.capacities, cachedContents, appendCapacities(key, d), func() capacitySet {
		return capacitySet{c.nextSerial(), capacitiesOf(d)}
	})

	key = appendContent(binary.AppendUvarint(key, capacities.serial), driver, d)
	return intern(c, &c.contents, cachedContents, key, func() *Content {
		return &Content{
			Serial:     c.nextSerial(),
			Capacities: capacities.all,
			input: dracel.Device{
				Driver: driver, AllowMultipleAllocations: d.AllowMultipleAllocations,
				Attributes: d.Attributes, Capacity: d.Capacity,
			},
			cache: c,
		}
	})
}

func capacitiesOf(d *resourceapi.Device) []Capacity {
	result := make([]Capacity, 0, len(d.Capacity))
	for _, name := range slices.Sorted(maps.Keys(d.Capacity)) {
		spec := d.Capacity[name]
		result = append(result, Capacity{Name: name, Value: NewAmount(spec.Value), spec: spec})
	}
	return result
}

// Attribute finds an attribute by its full name, nil if there is none. An attribute without a
// domain is in the driver's domain.
func (c *Content) Attribute(name resourceapi.FullyQualifiedName) *resourceapi.DeviceAttribute {
	if a, ok := c.input.Attributes[resourceapi.QualifiedName(name)]; ok {
		return &a
	}
	domain, id, ok := strings.Cut(string(name), "/")
	if a, known := c.input.Attributes[resourceapi.QualifiedName(id)]; ok && known && domain == c.input.Driver {
		return &a
	}
	return nil
}

// selects evaluates an expression, once. The error is the context's, and nothing is remembered
// then. The caller holds the lock.
func (c *Content) selects(ctx context.Context, e *expression) (selected, error) {
	if result, ok := c.selected[e]; ok {
		return result, nil
	}
	if ctx.Err() != nil {
		return selected{}, context.Cause(ctx)
	}
	compiled := e.compiled()
	if compiled.Error != nil {
		return selected{err: fmt.Errorf("CEL compile error: %w", compiled.Error)}, nil
	}
	matches, _, err := compiled.DeviceMatches(ctx, c.input)
	if ctx.Err() != nil {
		return selected{}, context.Cause(ctx) // even without err: CEL's || and && absorb an interruption
	}
	if err != nil {
		err = SelectorError{fmt.Errorf("CEL runtime error: %w", dracel.EnhanceRuntimeError(err)), e.text}
	}
	result := selected{matches: matches && err == nil, err: err}
	c.grow()
	c.selected[e] = result
	return result, nil
}

// grow makes room for one more result. The caller holds the lock.
func (c *Content) grow() {
	if c.cache.results.Add(1) > cachedResults {
		c.cache.results.Store(0)
		c.cache.epoch.Add(1)
	}
	if epoch := c.cache.epoch.Load(); c.selected == nil || c.epoch != epoch {
		c.epoch = epoch
		c.selected = make(map[*expression]selected)
		c.verdicts = make(map[*Filter]*Verdict)
	}
}

// appendContent encodes all that selectors can see except the capacities, in a fixed order.
// Strings are prefixed with their lengths, so different contents have different encodings.
func appendContent(key []byte, driver string, d *resourceapi.Device) []byte {
	key = appendText(key, driver)
	key = strconv.AppendBool(key, ptr.Deref(d.AllowMultipleAllocations, false))
	key = binary.AppendUvarint(key, uint64(len(d.Attributes)))
	for _, name := range slices.Sorted(maps.Keys(d.Attributes)) {
		key = appendText(key, string(name))
		key = appendAttribute(key, d.Attributes[name])
	}
	return key
}

func appendCapacities(key []byte, d *resourceapi.Device) []byte {
	for _, name := range slices.Sorted(maps.Keys(d.Capacity)) {
		spec := d.Capacity[name]
		key = appendText(key, string(name))
		key = appendQuantity(key, &spec.Value)
		key = appendPolicy(key, spec.RequestPolicy)
	}
	return key
}

func appendAttribute(key []byte, a resourceapi.DeviceAttribute) []byte {
	if a.StringValue != nil {
		key = appendText(append(key, 's'), *a.StringValue)
	}
	if a.IntValue != nil {
		key = binary.AppendVarint(append(key, 'i'), *a.IntValue)
	}
	if a.BoolValue != nil {
		key = strconv.AppendBool(append(key, 'b'), *a.BoolValue)
	}
	if a.VersionValue != nil {
		key = appendText(append(key, 'v'), *a.VersionValue)
	}
	if a.StringValues != nil || a.VersionValues != nil || a.IntValues != nil || a.BoolValues != nil {
		key = fmt.Appendf(key, "%#v%#v%#v%#v", a.StringValues, a.VersionValues, a.IntValues, a.BoolValues)
	}
	return append(key, ';')
}

func appendPolicy(key []byte, p *resourceapi.CapacityRequestPolicy) []byte {
	if p == nil {
		return append(key, '-')
	}
	key = appendQuantity(append(key, 'p'), p.Default)
	key = binary.AppendUvarint(key, uint64(len(p.ValidValues)))
	for i := range p.ValidValues {
		key = appendQuantity(key, &p.ValidValues[i])
	}
	if r := p.ValidRange; r != nil {
		key = appendQuantity(appendQuantity(appendQuantity(append(key, 'r'), r.Min), r.Max), r.Step)
	}
	return append(key, ';')
}

// appendQuantity encodes a quantity with its format, which results inherit. It does not let the
// quantity cache its text, because others may be reading it.
func appendQuantity(key []byte, q *resource.Quantity) []byte {
	if q == nil {
		return append(key, '-')
	}
	key = append(key, 'q')
	if v, ok := q.AsInt64(); ok {
		key = binary.AppendVarint(append(key, 'i'), v)
	} else {
		number := q.DeepCopy()
		key = appendText(key, number.String())
	}
	return appendText(key, string(q.Format))
}

func appendText(key []byte, text string) []byte {
	key = binary.AppendUvarint(key, uint64(len(text)))
	return append(key, text...)
}
