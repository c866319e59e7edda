package ledger

import (
	"fmt"
	"hash/maphash"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// deviceType is what devices have in common that differ only in names and [identity].
type deviceType struct {
	driver string
	sample *resourceapi.Device
	shared bool
	// totals are the amounts of a device's own resources: 1 for the device, then those of capacities.
	totals     []float64
	capacities []resourceapi.QualifiedName
	// counters are numbered from the first of its counter set. simple says that it consumes no others.
	counters []Usage
	simple   bool
	// fraction is its fraction of a physical device, and measure the capacity by which shares divide that.
	// The fractions of all that is held of a physical device are at most 1.
	fraction float64
	measure  resourceapi.QualifiedName
}

// tinyShare is what a share takes of the device itself: any number fit, but none beside a claim that
// has the whole device.
const tinyShare = 1e-6

func number(q resource.Quantity) float64 { return q.AsApproximateFloat64() }

func (b *Reader) deviceTypeOf(driver string, d *resourceapi.Device, set *counterSet) *deviceType {
	key := b.hashDevice(driver, d, set)
	if known := b.deviceTypes[key]; known != nil {
		return known
	}
	k := &deviceType{driver: driver, sample: d, shared: ptr.Deref(d.AllowMultipleAllocations, false), totals: []float64{1}, fraction: 1}
	if k.shared {
		k.capacities = slices.Sorted(maps.Keys(d.Capacity))
		k.measure, _ = deviceset.Divider(driver, d)
	}
	for _, name := range k.capacities {
		k.totals = append(k.totals, number(d.Capacity[name].Value))
	}
	k.simple = len(d.ConsumesCounters) == 0
	if set.counters != nil {
		consumed := d.ConsumesCounters[0].Counters
		k.simple, k.fraction = len(d.ConsumesCounters) == 1, devicemodel.PartOfGPU(consumed, set.counters)
		for i, name := range set.names {
			if amount := number(consumed[name].Value); amount > 0 {
				k.counters = append(k.counters, Usage{int32(i), amount})
			}
		}
	}
	b.deviceTypes[key] = k
	return k
}

// share returns what a share takes of a device's own resources, and its fraction.
func (k *deviceType) share(consumed map[resourceapi.QualifiedName]resource.Quantity) (usages []Usage, fraction float64) {
	usages = append(make([]Usage, 0, len(k.totals)), Usage{Amount: tinyShare})
	for i, name := range k.capacities {
		if amount := number(consumed[name]); amount > 0 {
			usages = append(usages, Usage{int32(i + 1), amount})
			if name == k.measure {
				fraction = k.fraction * min(1, amount/k.totals[i+1])
			}
		}
	}
	return usages, fraction
}

// entry is one part of a device. The hash of a device is the sum of those of its parts, which does not
// depend on the order of a map.
type entry struct {
	what       byte
	name, text string
	numbers    [5]float64
}

func (b *Reader) hashDevice(driver string, d *resourceapi.Device, set *counterSet) uint64 {
	var consumed uint64
	for _, counters := range d.ConsumesCounters {
		consumed = 3*consumed + 1 + b.hashCounters(counters.Counters)
	}
	sum := maphash.Comparable(b.seed, struct {
		driver        string
		shared        bool
		set, consumed uint64
	}{driver, ptr.Deref(d.AllowMultipleAllocations, false), set.hash, consumed})
	for name, a := range d.Attributes {
		if !slices.Contains(identity, name) {
			sum += maphash.Comparable(b.seed, entry{what: 'a', name: string(name), text: textOf(a)})
		}
	}
	for name, c := range d.Capacity {
		sum += maphash.Comparable(b.seed, entryOf(name, c))
	}
	for _, taint := range d.Taints {
		sum += maphash.Comparable(b.seed, entry{what: 't', name: taint.Key, text: taint.Value + " " + string(taint.Effect)})
	}
	return sum
}

func (b *Reader) hashCounters(counters map[string]resourceapi.Counter) (sum uint64) {
	for name, counter := range counters {
		sum += maphash.Comparable(b.seed, entry{what: 'n', name: name, numbers: [5]float64{number(counter.Value)}})
	}
	return sum
}

func entryOf(name resourceapi.QualifiedName, c resourceapi.DeviceCapacity) entry {
	e, policy := entry{what: 'c', name: string(name), numbers: [5]float64{number(c.Value)}}, c.RequestPolicy
	if policy == nil {
		return e
	}
	limits := ptr.Deref(policy.ValidRange, resourceapi.CapacityRequestPolicyRange{})
	for i, q := range []*resource.Quantity{policy.Default, limits.Min, limits.Max, limits.Step} {
		if e.numbers[i+1] = -1; q != nil {
			e.numbers[i+1] = number(*q)
		}
	}
	for _, valid := range policy.ValidValues {
		e.text += fmt.Sprint(number(valid), " ")
	}
	return e
}

// textOf is equal for equal values of an attribute.
func textOf(a resourceapi.DeviceAttribute) string {
	switch {
	case a.StringValue != nil:
		return "s" + *a.StringValue
	case a.VersionValue != nil:
		return "v" + *a.VersionValue
	case a.IntValue != nil:
		return fmt.Sprint("i", *a.IntValue)
	case a.BoolValue != nil:
		return fmt.Sprint("b", *a.BoolValue)
	}
	return fmt.Sprintf("l%q%q%v%v", a.StringValues, a.VersionValues, a.IntValues, a.BoolValues)
}
