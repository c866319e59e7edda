package deviceset

import (
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"
)

// Room is the most that any one device has left of each of some capacities, for a request that names
// just these. It returns false if no device can serve such a request. It may overestimate.
func (s *Set) Room(h Holdings, names []resourceapi.QualifiedName) (most []float64, some bool) {
	most = make([]float64, len(names))
	left := make([]float64, len(names))
	for _, u := range s.Units {
		counters := u.countersLeft(h)
		for i, device := range u.Devices {
			consumed, held := h[u][u.IDs[i]]
			if held && !ptr.Deref(device.AllowMultipleAllocations, false) || !held && !hasCounters(counters, device) {
				continue
			}
			if !capacitiesLeft(u.Driver, device, consumed, names, left) {
				continue
			}
			some = true
			for k := range most {
				most[k] = max(most[k], left[k])
			}
		}
	}
	return most, some
}

// slop keeps floating-point errors from making something look too small.
const slop = 1 + 1e-9

// countersLeft is nil for a unit without counters, or of which nothing is held.
func (u *Unit) countersLeft(h Holdings) map[string]float64 {
	if len(u.Counters) == 0 || len(h[u]) == 0 {
		return nil
	}
	return countersBeside(u.Counters, u.Held(h))
}

// Held returns the devices of a unit that are held, wholly or in part.
func (u *Unit) Held(h Holdings) (held []*resourceapi.Device) {
	for i, device := range u.Devices {
		if _, is := h[u][u.IDs[i]]; is {
			held = append(held, device)
		}
	}
	return held
}

func countersBeside(counters map[string]resourceapi.Counter, held []*resourceapi.Device) map[string]float64 {
	left := make(map[string]float64, len(counters))
	for name, counter := range counters {
		left[name] = counter.Value.AsApproximateFloat64() * slop
	}
	for _, device := range held {
		for name, counter := range countersOf(device) {
			left[name] -= counter.Value.AsApproximateFloat64()
		}
	}
	return left
}

// countersOf is what a device consumes of the counter set of its unit.
func countersOf(device *resourceapi.Device) map[string]resourceapi.Counter {
	if len(device.ConsumesCounters) == 0 {
		return nil
	}
	return device.ConsumesCounters[0].Counters
}

func hasCounters(left map[string]float64, device *resourceapi.Device) bool {
	for name, counter := range countersOf(device) {
		if amount := counter.Value.AsApproximateFloat64(); left != nil && amount > 0 && left[name] < amount {
			return false
		}
	}
	return true
}

// capacitiesLeft writes what is left of the named capacities into left. It returns false if the device
// lacks one, or if less is left of another than a request takes by default.
func capacitiesLeft(driver string, device *resourceapi.Device, consumed Amounts, names []resourceapi.QualifiedName, left []float64) bool {
	short := func(name resourceapi.QualifiedName) string {
		if domain, id, _ := strings.Cut(string(name), "/"); domain == driver {
			return id
		}
		return string(name)
	}
	for k := range left {
		left[k] = -1
	}
	for name, capacity := range device.Capacity {
		used, named := consumed[name], false
		amount := capacity.Value.AsApproximateFloat64()*slop - used.AsApproximateFloat64()
		for k, wanted := range names {
			if short(wanted) == short(name) {
				left[k], named = max(left[k], amount, 0), true
			}
		}
		byDefault := capacity.Value
		if policy := capacity.RequestPolicy; policy != nil && policy.Default != nil {
			byDefault = *policy.Default
		}
		if !named && !used.IsZero() && max(amount, 0) < byDefault.AsApproximateFloat64() {
			return false
		}
	}
	return !slices.Contains(left, -1)
}

// HasRoom says whether the counters of a unit suffice for one of its devices beside those that are held.
func (u *Unit) HasRoom(h Holdings, device *resourceapi.Device) bool {
	return hasCounters(u.countersLeft(h), device)
}

// WithRoom returns the other devices of a counter set that still fit beside the held ones.
func WithRoom(counters map[string]resourceapi.Counter, devices, held []*resourceapi.Device) []*resourceapi.Device {
	left := countersBeside(counters, held)
	return slices.DeleteFunc(slices.Clone(devices), func(d *resourceapi.Device) bool { return slices.Contains(held, d) || !hasCounters(left, d) })
}
