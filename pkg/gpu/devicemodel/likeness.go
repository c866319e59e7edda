package devicemodel

import (
	"hash/maphash"
	"slices"
	"strconv"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"
)

// Likeness returns a hash of a complete pool that is the same for all pools whose restored devices
// differ only in names, UUIDs, PCI addresses and taints, apart from those with [TaintNotOffered]. It is
// much cheaper than [Restorer.Restore]. It is false for another driver's pool, and for one of GPUs
// with MIG that is not [Model.Annotated]. Only hashes of one Restorer can be compared.
func (r *Restorer) Likeness(published []Slice) (uint64, bool) {
	if r.seed == (maphash.Seed{}) {
		r.seed = maphash.MakeSeed()
	}
	var h maphash.Hash
	h.SetSeed(r.seed)
	var gpus []string
	stated := map[string]bool{}
	for _, slice := range published {
		if len(slice.SharedCounters) == 0 {
			continue
		}
		offered, ok := r.anonymousOffers(slice)
		h.WriteString(offered)
		for _, set := range slice.SharedCounters {
			if !ok && len(MemorySlices(set.Counters)) > 1 {
				return 0, false
			}
			gpus, stated[set.Name] = append(gpus, set.Name), ok
			maphash.WriteComparable(&h, r.hashCounters(set.Counters))
		}
	}
	// A GPU that is not published as a whole shows its attributes on any of its partitions.
	common := make([]uint64, len(gpus))
	for _, slice := range published {
		for i := range slice.Devices {
			d := &slice.Devices[i]
			if _, ours := d.Attributes[AttributeMemoryEnforcement]; !ours {
				return 0, false
			}
			name, suffix, isPartition := strings.Cut(d.Name, partitionMarker)
			gpu := slices.Index(gpus, name)
			if gpu >= 0 && common[gpu] == 0 {
				common[gpu] = r.hashAttributes(d, ownAttributes)
			}
			if !isPartition || !stated[name] || textOf(d, AttributeUUID) != "" {
				h.WriteString(suffix)
				maphash.WriteComparable(&h, [3]uint64{uint64(gpu), r.hashAttributes(d, nil), r.hashAmounts(d)})
			}
		}
	}
	for _, sum := range common {
		maphash.WriteComparable(&h, sum)
	}
	return h.Sum64(), true
}

// anonymousOffers returns the text of [statedOffers] with positions in place of the names of GPUs. It
// parses each such text only once.
func (r *Restorer) anonymousOffers(slice Slice) (text string, ok bool) {
	if text, ok = checkedOffers(slice); !ok {
		return "", false
	}
	var anonymous strings.Builder
	anonymous.Grow(len(text))
	for word := range strings.SplitSeq(text, `"`) {
		if strings.HasPrefix(word, namePrefix) {
			word = "#" + strconv.Itoa(slices.IndexFunc(slice.SharedCounters, func(set resourceapi.CounterSet) bool { return set.Name == word }))
		}
		anonymous.WriteString(word)
		anonymous.WriteByte('"')
	}
	text = anonymous.String()
	ok, known := r.readable[text]
	if !known {
		if _, ok = statedOffers(slice); r.readable == nil {
			r.readable = map[string]bool{}
		}
		r.readable[text] = ok
	}
	return text, ok
}

// hashed is one entry of a map. The hash of a map is the sum of those of its entries, which does not
// depend on their order.
type hashed struct {
	name, text string
	numbers    [2]int64
}

func (r *Restorer) hashCounters(counters map[string]resourceapi.Counter) (sum uint64) {
	for name, counter := range counters {
		if name != CounterChecksum {
			sum += maphash.Comparable(r.seed, hashed{name: name, numbers: [2]int64{counter.Value.MilliValue()}})
		}
	}
	return sum
}

func (r *Restorer) hashAttributes(d *resourceapi.Device, except []resourceapi.QualifiedName) (sum uint64) {
	for name, a := range d.Attributes {
		if name == AttributeUUID || name == AttributeParentUUID || name == deviceattribute.StandardDeviceAttributePCIBusID || slices.Contains(except, name) {
			continue
		}
		entry := hashed{name: string(name), text: valueOf(a.StringValue) + valueOf(a.VersionValue), numbers: [2]int64{valueOf(a.IntValue)}}
		if valueOf(a.BoolValue) {
			entry.numbers[1] = 1
		}
		sum += maphash.Comparable(r.seed, entry)
	}
	return sum
}

// hashAmounts covers a device's capacities with their defaults, and the counters that it consumes.
func (r *Restorer) hashAmounts(d *resourceapi.Device) (sum uint64) {
	for name, c := range d.Capacity {
		byDefault := int64(-1)
		if c.RequestPolicy != nil && c.RequestPolicy.Default != nil {
			byDefault = c.RequestPolicy.Default.MilliValue()
		}
		sum += maphash.Comparable(r.seed, hashed{name: string(name), text: "capacity", numbers: [2]int64{c.Value.MilliValue(), byDefault}})
	}
	for _, consumed := range d.ConsumesCounters {
		sum += r.hashCounters(consumed.Counters)
	}
	return sum
}
