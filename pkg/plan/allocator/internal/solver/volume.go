package solver

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	draapi "k8s.io/dynamic-resource-allocation/api"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// volume compares, for each counter and capacity by name, the least that the scarce
// requests must still take with what is left in all the devices they can have.
type volume struct {
	names map[volumeName]int32
	// capacities are the names of capacities, of any driver. Their numbers follow those of names.
	capacities []resourceapi.QualifiedName
	// counters maps the number of a counter to the number of its name.
	counters []int32
	least    minima // by number of the name
	takes    []volumeTake
	wants    []volumeTake
}

// volumeName is the name of a counter of one driver.
type volumeName struct {
	driver draapi.UniqueString
	name   string
}

// volumeTake is what a device or a demand takes under a name.
type volumeTake struct {
	name, demand int32
	amount       fit.Amount
}

func (s *search) prepareVolume() {
	v := &s.plan.bounds.volume
	v.counters = v.counters[:0]
	if v.names == nil {
		v.names = make(map[volumeName]int32)
	}
	clear(v.names)
	v.capacities = v.capacities[:0]
	for _, p := range s.pools {
		for i := range p.counters {
			v.counters = append(v.counters, v.number(volumeName{p.id.driver, p.counters[i].name}))
		}
	}
}

func (v *volume) number(name volumeName) int32 {
	n, ok := v.names[name]
	if !ok {
		n = int32(len(v.names))
		v.names[name] = n
	}
	return n
}

func (v *volume) numberOfCapacity(name resourceapi.QualifiedName) int32 {
	i := slices.Index(v.capacities, name)
	if i < 0 {
		i = len(v.capacities)
		v.capacities = append(v.capacities, name)
	}
	return int32(len(v.names) + i)
}

// voluminous is false if the scarce demands must take more of something than is left.
func (s *search) voluminous() bool {
	b := &s.plan.bounds
	v := &b.volume
	v.wants = v.wants[:0]
	for i := range b.scarce {
		s.addWants(int32(i))
	}
	slices.SortFunc(v.wants, func(x, y volumeTake) int { return int(x.name - y.name) })
	for start := 0; start < len(v.wants); {
		end := start
		want := fit.Amount{}
		for end < len(v.wants) && v.wants[end].name == v.wants[start].name {
			want = want.Plus(v.wants[end].amount)
			end++
		}
		if s.volumeLeft(v.wants[start:end]).Less(want) {
			return false
		}
		start = end
	}
	return true
}

// addWants adds the minimum that a demand takes.
func (s *search) addWants(demand int32) {
	v := &s.plan.bounds.volume
	d := &s.plan.bounds.scarce[demand]
	v.least.reset()
	for i, c := range d.open {
		s.findTakes(c)
		for _, t := range v.takes {
			v.least.note(i, t.name, t.amount)
		}
		if len(v.takes) == 0 {
			return
		}
	}
	for name, n := range v.least.seen {
		if n != len(d.open) || !v.least.least[name].Positive() {
			continue
		}
		want := fit.Amount{}
		for range d.need {
			want = want.Plus(v.least.least[name])
		}
		v.wants = append(v.wants, volumeTake{name: int32(name), demand: demand, amount: want})
	}
}

// findTakes finds what a candidate would take, added up by name.
func (s *search) findTakes(c *candidate) {
	v := &s.plan.bounds.volume
	v.takes = v.takes[:0]
	d := s.device(c.ref)
	if d.shared {
		// Counters are paid for by one share, and not by the others.
		for i, takes := range c.verdict.Consumed {
			v.addTake(v.numberOfCapacity(d.capacities[i].Name), takes.Amount)
		}
		return
	}
	for _, charge := range d.charges {
		v.addTake(v.counters[s.plan.bounds.firstCounter[c.ref.pool]+charge.counter], charge.amount)
	}
}

func (v *volume) addTake(name int32, a fit.Amount) {
	for i := range v.takes {
		if v.takes[i].name == name {
			v.takes[i].amount = v.takes[i].amount.Plus(a)
			return
		}
	}
	v.takes = append(v.takes, volumeTake{name: name, amount: a})
}

// volumeLeft is what is left under a name in all devices that some demands can have.
func (s *search) volumeLeft(wants []volumeTake) fit.Amount {
	b := &s.plan.bounds
	stamp := b.draw()
	total := fit.Amount{}
	for _, want := range wants {
		for _, c := range b.scarce[want.demand].open {
			if b.devices[c.number] == stamp {
				continue
			}
			b.devices[c.number] = stamp
			total = total.Plus(s.leftIn(c, want.name, stamp))
		}
	}
	return total
}

// leftIn is what is left under a name in a device and its counters, without counters
// that bear the stamp.
func (s *search) leftIn(c *candidate, name, stamp int32) fit.Amount {
	b := &s.plan.bounds
	d := s.device(c.ref)
	total := fit.Amount{}
	for _, charge := range d.charges {
		number := b.firstCounter[c.ref.pool] + charge.counter
		if b.volume.counters[number] == name && b.counters[number] != stamp {
			b.counters[number] = stamp
			total = total.Plus(s.poolsOf[c.ref.pool].left[charge.counter])
		}
	}
	if !d.shared {
		return total
	}
	for i := range d.capacities {
		if b.volume.numberOfCapacity(d.capacities[i].Name) != name {
			continue
		}
		total = total.Plus(d.capacities[i].Value)
		if sh := s.shareIn(c.number); sh != nil {
			total = total.Minus(sh.used[i])
		}
	}
	return total
}
