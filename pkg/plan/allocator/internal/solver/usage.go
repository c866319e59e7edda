package solver

import (
	"cmp"
	"maps"

	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// Usage is what is taken: exclusive devices, shares of devices, counters. It is
// immutable. A nil Usage is empty.
//
// The counters of devices are not stored: as in kube-scheduler, a device in use takes whatever
// its pool says at the time it is looked at. Only [Worst] records fixed amounts.
type Usage struct {
	// leaves are added up. Each leaf after the first is at most half the size of the one before,
	// so there are few.
	leaves []usageLeaf
}

// usageLeaf is a part of a usage, by pool.
type usageLeaf map[poolID]*poolUsage

type poolUsage struct {
	devices map[draapi.UniqueString]deviceUsage
	// counters are amounts taken in addition to those of charged devices.
	counters map[counterName]fit.Amount
}

type counterName struct{ set, name string }

type deviceUsage struct {
	// exclusive says that the device is taken, shared that a share of it is.
	exclusive, shared bool
	// charged says that what the device consumes of its pool's counters is taken.
	charged  bool
	consumed map[resourceapi.QualifiedName]fit.Amount
	// device is nil if it is known by name only.
	device *Device
}

// NewUsage reads what kube-scheduler gathers from the status of claims.
func NewUsage(allocated schedulerapi.AllocatedState) *Usage {
	leaf := make(usageLeaf)
	for id := range allocated.AllocatedDevices {
		leaf.add(id, deviceUsage{exclusive: true, charged: true})
	}
	for id := range allocated.AllocatedSharedDeviceIDs {
		leaf.add(id.GetDeviceID(), deviceUsage{shared: true, charged: true})
	}
	for id, consumed := range allocated.AggregatedCapacity {
		amounts := make(map[resourceapi.QualifiedName]fit.Amount, len(consumed))
		for name, q := range consumed {
			if q != nil {
				amounts[name] = fit.NewAmount(*q)
			}
		}
		leaf.add(id, deviceUsage{shared: true, charged: true, consumed: amounts})
	}
	return (*Usage)(nil).plus(leaf)
}

// With adds what was chosen. Admin access takes nothing.
func (u *Usage) With(choices []Choice) *Usage {
	leaf := make(usageLeaf)
	for _, c := range choices {
		if c.AdminAccess {
			continue
		}
		use := deviceUsage{exclusive: !c.Device.shared, shared: c.Device.shared, charged: true, device: c.Device}
		if use.shared && len(c.Consumed) > 0 {
			use.consumed = make(map[resourceapi.QualifiedName]fit.Amount, len(c.Consumed))
			for name, q := range c.Consumed {
				use.consumed[name] = fit.NewAmount(q)
			}
		}
		leaf.add(c.Device.ID, use)
	}
	return u.plus(leaf)
}

// Closing adds devices that nobody can get, and that take nothing of their counters.
func (u *Usage) Closing(devices []schedulerapi.DeviceID) *Usage {
	leaf := make(usageLeaf)
	for _, id := range devices {
		leaf.add(id, deviceUsage{exclusive: true})
	}
	return u.plus(leaf)
}

// Sum adds up usages. Amounts that appear in several usages count several times; devices, and
// what they charge to counters, count once.
func Sum(usages ...*Usage) *Usage {
	result := &Usage{}
	for _, u := range usages {
		for _, leaf := range u.parts() {
			result = result.plus(leaf)
		}
	}
	return result
}

func (u *Usage) parts() []usageLeaf {
	if u == nil {
		return nil
	}
	return u.leaves
}

// plus adds a leaf, and merges it with those before it that are not much larger.
func (u *Usage) plus(leaf usageLeaf) *Usage {
	leaves := u.parts()
	if len(leaf) == 0 {
		return &Usage{leaves: leaves}
	}
	n := len(leaves)
	for n > 0 && len(leaves[n-1]) < 2*len(leaf) {
		leaf = mergeLeaves(leaves[n-1], leaf)
		n--
	}
	return &Usage{leaves: append(leaves[:n:n], leaf)}
}

// pool is what is taken of a pool, nil if nothing is.
func (u *Usage) pool(id poolID) *poolUsage {
	var result *poolUsage
	for _, leaf := range u.parts() {
		switch part := leaf[id]; {
		case part == nil:
		case result == nil:
			result = part
		default:
			result = result.plus(part)
		}
	}
	return result
}

func (l usageLeaf) add(id schedulerapi.DeviceID, use deviceUsage) {
	key := poolID{driver: id.Driver, name: id.Pool}
	p := l[key]
	if p == nil {
		p = &poolUsage{devices: make(map[draapi.UniqueString]deviceUsage)}
		l[key] = p
	}
	p.devices[id.Device] = p.devices[id.Device].plus(use)
}

func mergeLeaves(a, b usageLeaf) usageLeaf {
	result := maps.Clone(a)
	for id, part := range b {
		if former := result[id]; former != nil {
			part = former.plus(part)
		}
		result[id] = part
	}
	return result
}

func (p *poolUsage) plus(other *poolUsage) *poolUsage {
	result := &poolUsage{devices: maps.Clone(p.devices), counters: addAmounts(p.counters, other.counters)}
	for name, use := range other.devices {
		result.devices[name] = result.devices[name].plus(use)
	}
	return result
}

func (d deviceUsage) plus(other deviceUsage) deviceUsage {
	return deviceUsage{
		exclusive: d.exclusive || other.exclusive,
		shared:    d.shared || other.shared,
		charged:   d.charged || other.charged,
		consumed:  addAmounts(d.consumed, other.consumed),
		device:    cmp.Or(d.device, other.device),
	}
}

// addAmounts adds up amounts by name, and changes neither argument.
func addAmounts[K comparable](a, b map[K]fit.Amount) map[K]fit.Amount {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	result := maps.Clone(a)
	for name, v := range b {
		result[name] = result[name].Plus(v)
	}
	return result
}

// Worst covers several usages of which only one will become real: it has the devices of all of
// them and, for each capacity and counter, the most that any one takes.
func Worst(usages ...*Usage) *Usage {
	switch len(usages) {
	case 0:
		return &Usage{}
	case 1:
		return Sum(usages[0])
	}
	alternatives := make([]usageLeaf, len(usages))
	ids := make(map[poolID]bool)
	for i, u := range usages {
		alternatives[i] = make(usageLeaf)
		for _, leaf := range u.parts() {
			alternatives[i] = mergeLeaves(alternatives[i], leaf)
		}
		for id := range alternatives[i] {
			ids[id] = true
		}
	}
	leaf := make(usageLeaf, len(ids))
	for id := range ids {
		parts := make([]*poolUsage, len(alternatives))
		for i, alternative := range alternatives {
			parts[i] = cmp.Or(alternative[id], &poolUsage{})
		}
		leaf[id] = worstOf(parts)
	}
	return (*Usage)(nil).plus(leaf)
}

func worstOf(parts []*poolUsage) *poolUsage {
	result := &poolUsage{devices: make(map[draapi.UniqueString]deviceUsage), counters: make(map[counterName]fit.Amount)}
	for _, part := range parts {
		for name := range part.devices {
			if _, ok := result.devices[name]; !ok {
				result.devices[name] = worstUse(parts, name)
			}
		}
	}
	for _, part := range parts {
		for name, taken := range part.charges(result) {
			if result.counters[name].Less(taken) {
				result.counters[name] = taken
			}
		}
	}
	return result
}

// worstUse is what is taken of one device. Its counters are charged if all
// alternatives charge them: then each pays for them whatever else it takes. If only
// some do, the amounts are part of the counters' maximum, and another share has to pay
// for them once more, since the alternative that becomes real may be one that did not.
func worstUse(parts []*poolUsage, name draapi.UniqueString) deviceUsage {
	result := deviceUsage{charged: true}
	unknown := false
	for _, part := range parts {
		use := part.devices[name]
		result.exclusive = result.exclusive || use.exclusive
		result.shared = result.shared || use.shared
		result.charged = result.charged && use.charged
		result.device = cmp.Or(result.device, use.device)
		unknown = unknown || use.charged && use.device == nil
		for capacity, taken := range use.consumed {
			if result.consumed == nil {
				result.consumed = make(map[resourceapi.QualifiedName]fit.Amount)
			}
			if result.consumed[capacity].Less(taken) {
				result.consumed[capacity] = taken
			}
		}
	}
	// What a device charges is not known here if the device is known only by name.
	result.charged = result.charged || unknown
	return result
}

// charges are the counter amounts that a part takes beyond what is already charged to devices
// in the result.
func (p *poolUsage) charges(result *poolUsage) map[counterName]fit.Amount {
	total := maps.Clone(p.counters)
	if total == nil {
		total = make(map[counterName]fit.Amount)
	}
	for name, use := range p.devices {
		if !use.charged || use.device == nil || result.devices[name].charged {
			continue
		}
		for _, c := range use.device.charges {
			counter := use.device.pool.counters[c.counter]
			key := counterName{set: counter.set, name: counter.name}
			total[key] = total[key].Plus(c.amount)
		}
	}
	return total
}
