// Package deviceset is the one model of how GPUs are used: it groups the published devices of a node
// into physical units, and says how claims hold them and what is left. Plans, explanations, the
// searches for room and for moves, and the map all read it. It knows no pod and no allocator.
package deviceset

import (
	"cmp"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// Set is a node's devices, in units that do not overlap: a unit is all devices that consume one
// counter set, such as a GPU with its partitions, or one device that consumes none.
type Set struct {
	Units []*Unit
	// ByDevice finds the unit of a device. The pool of a template without a name is empty.
	ByDevice map[schedulerapi.DeviceID]*Unit
}

// Unit is a physical device.
type Unit struct {
	Driver   string
	Counters map[string]resourceapi.Counter
	Devices  []*resourceapi.Device
	IDs      []schedulerapi.DeviceID
	// largest caches the result of Whole.
	largest *resourceapi.Device
}

// Held is a device, or a share of it, that somebody has.
type Held struct {
	ID schedulerapi.DeviceID
	// Consumed is nil for an exclusive device.
	Consumed Amounts
}

// Slice is a slice, either published or from a template.
type Slice struct {
	Driver, Pool string
	Devices      []resourceapi.Device
	Counters     []resourceapi.CounterSet
}

// New groups the devices of slices into units.
func New(slices []Slice) *Set {
	s := &Set{ByDevice: map[schedulerapi.DeviceID]*Unit{}}
	type setName struct{ driver, pool, set string }
	sets := map[setName]*Unit{}
	for _, slice := range slices {
		for _, set := range slice.Counters {
			sets[setName{slice.Driver, slice.Pool, set.Name}] = &Unit{Driver: slice.Driver, Counters: devicemodel.Consumable(set)}
		}
	}
	for _, slice := range slices {
		for i := range slice.Devices {
			device := &slice.Devices[i]
			var u *Unit
			if len(device.ConsumesCounters) > 0 {
				u = sets[setName{slice.Driver, slice.Pool, device.ConsumesCounters[0].CounterSet}]
			}
			if u == nil {
				u = &Unit{Driver: slice.Driver}
			}
			if len(u.Devices) == 0 {
				s.Units = append(s.Units, u)
			}
			id := schedulerapi.MakeDeviceID(slice.Driver, slice.Pool, device.Name)
			u.Devices, u.IDs = append(u.Devices, device), append(u.IDs, id)
			s.ByDevice[id] = u
		}
	}
	return s
}

// Whole returns the device that covers an entire unit: the one with the most memory and, among
// those, the one that consumes most.
func (u *Unit) Whole() *resourceapi.Device {
	if u.largest == nil {
		u.largest = slices.MaxFunc(u.Devices, func(a, b *resourceapi.Device) int {
			if order := cmp.Compare(u.memory(a), u.memory(b)); order != 0 {
				return order
			}
			return cmp.Compare(u.Size(a), u.Size(b))
		})
	}
	return u.largest
}

// memory is a device's capacity of that name in bytes, 0 if it has none.
func (u *Unit) memory(device *resourceapi.Device) float64 {
	_, capacity := MemoryOf(u.Driver, device)
	return capacity.Value.AsApproximateFloat64()
}

// MemoryOf is a device's capacity "memory" and its name as the device writes it; nothing
// if it has none.
func MemoryOf(driver string, device *resourceapi.Device) (resourceapi.QualifiedName, resourceapi.DeviceCapacity) {
	for _, name := range []resourceapi.QualifiedName{"memory", resourceapi.QualifiedName(driver + "/memory")} {
		if capacity, has := device.Capacity[name]; has {
			return name, capacity
		}
	}
	return "", resourceapi.DeviceCapacity{}
}

// Size is the fraction of a unit that a device takes, up to 1: its average fraction of the counters.
func (u *Unit) Size(device *resourceapi.Device) float64 {
	if len(u.Counters) == 0 {
		return 1
	}
	// Integers give the same sum in any map iteration order.
	const scale = 1 << 40
	var sum int64
	for name, counter := range device.ConsumesCounters[0].Counters {
		sum += int64(scale * min(1, Ratio(counter.Value, u.Counters[name].Value)))
	}
	return float64(sum) / scale / float64(len(u.Counters))
}

// Holdings are what is taken of each unit, by device: the sum of shares, nil for an
// exclusive device.
type Holdings map[*Unit]map[schedulerapi.DeviceID]Amounts

// Hold sorts held devices by unit, and ignores those that are not in the set.
func (s *Set) Hold(all []Held) Holdings {
	h := Holdings{}
	for _, t := range all {
		u := s.ByDevice[t.ID]
		if u == nil {
			continue
		}
		if h[u] == nil {
			h[u] = map[schedulerapi.DeviceID]Amounts{}
		}
		sum := h[u][t.ID]
		if sum == nil && t.Consumed != nil {
			sum = Amounts{}
		}
		for name, amount := range t.Consumed {
			total := sum[name]
			total.Add(amount)
			sum[name] = total
		}
		h[u][t.ID] = sum
	}
	return h
}

// Memory is the sum of the memory of all units in bytes, which tells small GPUs from
// large ones.
func (s *Set) Memory() float64 {
	sum := 0.0
	for _, u := range s.Units {
		sum += u.memory(u.Whole())
	}
	return sum
}

// Left is how many units are left, counting a partly used unit as a fraction.
func (s *Set) Left(h Holdings) float64 {
	sum := 0.0
	for _, u := range s.Units {
		used := 0.0
		for i, device := range u.Devices {
			consumed, is := h[u][u.IDs[i]]
			if !is {
				continue
			}
			used += Share(u.Driver, device, consumed) * u.Size(device)
		}
		sum += max(0, 1-used)
	}
	return sum
}

// ReplicasOf is how many claims that name no amounts share a device, 0 if each gets all of it.
func ReplicasOf(device *resourceapi.Device) int {
	return int(ptr.Deref(device.Attributes[devicemodel.AttributeReplicas].IntValue, 0))
}

// kindAttributes say what a device is; the first one that a device has is used.
var kindAttributes = []string{"profile", "productName", "model", "type"}

// KindOf says in a word or two what a device is.
func KindOf(driver string, device *resourceapi.Device) string {
	for _, name := range kindAttributes {
		for _, qualified := range []string{name, driver + "/" + name} {
			if value := device.Attributes[resourceapi.QualifiedName(qualified)].StringValue; value != nil && *value != "" {
				return *value
			}
		}
	}
	return "device of " + driver
}

// Find looks up a device by its driver and name, nil if it is not in this set.
func (s *Set) Find(id schedulerapi.DeviceID) *resourceapi.Device {
	u := s.ByDevice[id]
	if u == nil {
		return nil
	}
	return u.Devices[slices.Index(u.IDs, id)]
}
