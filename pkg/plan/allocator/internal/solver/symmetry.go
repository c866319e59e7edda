package solver

import "slices"

// symmetry is which devices, and groups of devices, are alike for the claims at hand.
//
// Devices that draw on a common counter form a component; every other device is a component of
// its own. Components that share a value of an attribute that constraints compare form a block
// (see blocks.go for exceptions). Blocks are of the same kind if their devices match one by one
// in publishing order: each alternative treats them alike, their capacities, uses and counters
// are equal, and they share counters and values in the same way, whatever the values are.
// Devices of one kind of block that are equal even in the counters and values that they share
// are of one class.
//
// Two things follow. Given two blocks of one kind in equal states, or two untouched devices of
// one class in one block, it does not matter which is used: swapping them turns any solution
// with one into a solution with the other. And because the search tries devices in order, any
// solution that it could still find with the later one it would already have found with the
// earlier one.
type symmetry struct {
	// component and block are those of a device, by number, -1 if no request can take
	// the device.
	component, block []int32
	// sizes are how many devices each component has.
	sizes  []int32
	blocks []block
	// class is the class of a device, by number. Classes of different kinds differ.
	class []int32
	// last is the position of the last request that can take a device, by number, -1
	// for none.
	last []int32
	// tied are the attributes whose values tie blocks together, by position in
	// Claims.attributes.
	tied []bool
	// touched is the last pick of each block, -1 if there is none.
	touched []int32
	// tried are classes that have failed in the loops that the search is in.
	tried []int64
}

// block is a group of components that share values.
type block struct {
	kind int32
	// last is the position of the last request that can take one of the devices.
	last int32
	// simple blocks have one device, which is exclusive, draws on no counters, and
	// shares no value.
	simple   bool
	devices  []int32 // numbers
	counters []counterRef
	values   []valueRef
}

// counterRef is a counter: its pool's position among the pools, and its own in the pool.
type counterRef struct{ pool, counter int32 }

// valueRef is a value of an attribute, by position in Claims.attributes.
type valueRef struct{ attribute, value int32 }

// grab takes a candidate, and notes that its block is touched.
func (s *search) grab(a *alternative, c *candidate) outcome {
	refused := s.take(a, c)
	if refused == accepted {
		touched := &s.plan.symmetry.touched[s.plan.symmetry.block[c.number]]
		last := int32(len(s.picks) - 1)
		s.picks[last].previous = *touched
		*touched = last
	}
	return refused
}

// release undoes the last grab.
func (s *search) release() {
	p := &s.picks[len(s.picks)-1]
	s.plan.symmetry.touched[s.plan.symmetry.block[p.candidate.number]] = p.previous
	s.giveBack()
}

// likeness is equal for candidates that are interchangeable right now. It is -1 for a candidate
// that is unlike any other.
func (s *search) likeness(number int32) int64 {
	y := &s.plan.symmetry
	b := y.block[number]
	class := int64(y.class[number])
	if y.touched[b] < 0 {
		return class
	}
	if sh := s.shareIn(number); s.taken[number] > takenByOthers || s.watched[number] > 0 || sh != nil && sh.active > 0 {
		return -1
	}
	return int64(b+1)<<32 | class
}

// maxTried bounds how many classes a loop remembers.
const maxTried = 64

func (s *search) wasTried(from int, like int64) bool {
	return like >= 0 && slices.Contains(s.plan.symmetry.tried[from:], like)
}

func (s *search) addTried(from int, like int64) {
	y := &s.plan.symmetry
	if like >= 0 && len(y.tried)-from < maxTried {
		y.tried = append(y.tried, like)
	}
}
