package devicemodel

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
)

// Slice is the model's part of one ResourceSlice of a pool. (The type of
// k8s.io/dynamic-resource-allocation/resourceslice comes with a client for the API server,
// which callers that only read the model do not need.)
type Slice struct {
	SharedCounters []resourceapi.CounterSet
	Devices        []resourceapi.Device
}

// Slices returns the pool's slices in publishing order: first those of the
// counter sets, which the API keeps apart from devices, then those of the
// devices. An empty pool has one empty slice, which shows that the node was read.
//
// Partitions that cannot be created alongside the devices that claims hold (given by name) are
// left out, as nobody could get them. A nil map publishes them all.
//
// The devices of one GPU share a slice, whose place depends on the model alone. So a change to
// one GPU, or to which of its devices are held, rewrites one slice.
func (m *Model) Slices(held map[string]bool) []Slice {
	left := m.left(held)
	published := func(d Device) bool {
		return !d.Withheld && (!d.OnDemand || held[d.API.Name] || left.haveRoom(d))
	}
	if !slices.ContainsFunc(m.Devices, published) {
		return []Slice{{}}
	}
	var result []Slice
	for sets := range slices.Chunk(m.CounterSets, resourceapi.ResourceSliceMaxCounterSets) {
		result = append(result, Slice{SharedCounters: slices.Clone(sets)})
	}
	var current []resourceapi.Device
	places := 0 // in the current slice, including those of unpublished devices
	for rest := m.Devices; len(rest) > 0; {
		ofGPU := len(rest)
		if i := slices.IndexFunc(rest, func(d Device) bool { return d.GPUUUID != rest[0].GPUUUID }); i > 0 {
			ofGPU = i
		}
		for chunk := range slices.Chunk(rest[:ofGPU], maxDevicesPerSlice) {
			if places+len(chunk) > maxDevicesPerSlice {
				result = append(result, Slice{Devices: current})
				current, places = nil, 0
			}
			places += len(chunk)
			for _, d := range chunk {
				if published(d) {
					current = append(current, d.API)
				}
			}
		}
		rest = rest[ofGPU:]
	}
	return append(result, Slice{Devices: current})
}

// countersLeft returns the counters that held devices leave over, by set name. Sets that they
// consume nothing from are absent.
type countersLeft map[string]amounts

func (m *Model) left(held map[string]bool) countersLeft {
	left := countersLeft{}
	for name := range held {
		d, _ := m.Device(name)
		for _, consumed := range d.API.ConsumesCounters {
			if left[consumed.CounterSet] == nil {
				i := slices.IndexFunc(m.CounterSets, func(set resourceapi.CounterSet) bool { return set.Name == consumed.CounterSet })
				left[consumed.CounterSet] = amountsOf(m.CounterSets[i].Counters)
			}
			left[consumed.CounterSet].subtract(amountsOf(consumed.Counters))
		}
	}
	return left
}

func (l countersLeft) haveRoom(d Device) bool {
	return !slices.ContainsFunc(d.API.ConsumesCounters, func(consumed resourceapi.DeviceCounterConsumption) bool {
		left, some := l[consumed.CounterSet]
		return some && !left.fits(amountsOf(consumed.Counters))
	})
}

// maxDevicesPerSlice is the API's limit for slices whose devices consume
// counters or have taints, as ours may.
const maxDevicesPerSlice = resourceapi.ResourceSliceMaxDevicesWithAdvancedFeatures
