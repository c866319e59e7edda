package solver

import "encoding/binary"

// blockBuilder finds components, blocks, kinds and classes.
type blockBuilder struct {
	search   *search
	symmetry *symmetry // what is found, part of the search's plan
	// outcomes are, for each device and alternative by number, 1 + the candidate's outcome, or 0
	// if the device is not a candidate.
	outcomes []byte
	refs     []ref // by number of the device
	groups   groups
	kinds    map[string]int32
	// classes are the first classes of each kind.
	classes   []int32
	nextClass int32
	key       []byte
}

func (s *search) findSymmetry() {
	total := int(s.offsets[len(s.pools)])
	b := &blockBuilder{
		search: s, symmetry: &s.plan.symmetry,
		outcomes: make([]byte, total*len(s.plan.prospects)),
		refs:     make([]ref, total),
		groups:   newGroups(total),
		kinds:    make(map[string]int32),
	}
	b.symmetry.last = make([]int32, total)
	b.symmetry.class = make([]int32, total)
	b.findOutcomes()
	b.findComponents()
	b.findTies()
	b.findBlocks()
	for i := range b.symmetry.blocks {
		b.classify(&b.symmetry.blocks[i])
	}
	b.symmetry.touched = make([]int32, len(b.symmetry.blocks))
	for i := range b.symmetry.touched {
		b.symmetry.touched[i] = -1
	}
}

func (b *blockBuilder) findOutcomes() {
	prospects := b.search.plan.prospects
	for n := range b.symmetry.last {
		b.symmetry.last[n] = -1
	}
	for a := range b.search.claims.alternatives() {
		for i := range prospects[a.number].candidates {
			c := &prospects[a.number].candidates[i]
			b.outcomes[int(c.number)*len(prospects)+a.number] = 1 + byte(c.outcome)
			b.symmetry.last[c.number] = int32(a.position)
			b.refs[c.number] = c.ref
		}
	}
}

// groups divides numbers into groups: each number points to a smaller one in its group, and the
// first points to itself.
type groups []int32

func newGroups(n int) groups {
	g := make(groups, n)
	for i := range g {
		g[i] = int32(i)
	}
	return g
}

// first is the first of the group that n is in.
func (g groups) first(n int32) int32 {
	for g[n] != n {
		g[n] = g[g[n]]
		n = g[n]
	}
	return n
}

func (g groups) join(n, other int32) {
	n, other = g.first(n), g.first(other)
	g[max(n, other)] = min(n, other)
}

// each visits the devices that some request can take, in order.
func (b *blockBuilder) each(visit func(n int32, d *Device)) {
	for n := range b.symmetry.last {
		if b.symmetry.last[n] >= 0 {
			visit(int32(n), b.search.device(b.refs[n]))
		}
	}
}

// findComponents joins devices that have a counter in common.
func (b *blockBuilder) findComponents() {
	owner := make(map[counterRef]int32)
	b.each(func(n int32, d *Device) {
		for _, c := range d.charges {
			key := counterRef{b.refs[n].pool, c.counter}
			if first, ok := owner[key]; ok {
				b.groups.join(n, first)
			} else {
				owner[key] = n
			}
		}
	})
	var count int
	b.symmetry.component, count = b.number()
	b.symmetry.sizes = make([]int32, count)
	b.each(func(n int32, _ *Device) { b.symmetry.sizes[b.symmetry.component[n]]++ })
}

// number numbers the groups in the order of their first devices, and counts them.
func (b *blockBuilder) number() (numbers []int32, count int) {
	numbers = make([]int32, len(b.groups))
	for n := range numbers {
		numbers[n] = -1
	}
	b.each(func(n int32, _ *Device) {
		first := b.groups.first(n)
		if numbers[first] < 0 {
			numbers[first] = int32(count)
			count++
		}
		numbers[n] = numbers[first]
	})
	return numbers, count
}

// findTies chooses the attributes whose equal values tie components together. If values
// tie nothing, everything, or several components that may be alike, blocks would hide
// more symmetry than they show, and the values are compared as they are.
func (b *blockBuilder) findTies() {
	b.symmetry.tied = make([]bool, len(b.search.claims.attributes))
	for attribute := range b.symmetry.tied {
		large := make(map[int32]int32) // the one component with several devices, by value
		tied := true
		b.each(func(n int32, _ *Device) {
			v, ok := b.tie(n, attribute)
			if !ok {
				return
			}
			c := b.symmetry.component[n]
			former, known := large[v]
			switch {
			case b.symmetry.sizes[c] < 2:
				if !known {
					large[v] = -1
				}
			case !known || former < 0:
				large[v] = c
			case former != c:
				tied = false
			}
		})
		b.symmetry.tied[attribute] = tied && len(large) > 1
	}
}

// tie is the value that ties a device to others.
func (b *blockBuilder) tie(n int32, attribute int) (value int32, ok bool) {
	v := b.search.valueOf(b.refs[n], attribute)
	return v, v != noValue && v != unknownValue
}

// findBlocks joins components that share a value.
func (b *blockBuilder) findBlocks() {
	owner := make(map[valueRef]int32)
	b.each(func(n int32, _ *Device) {
		for attribute, tied := range b.symmetry.tied {
			v, ok := b.tie(n, attribute)
			if !tied || !ok {
				continue
			}
			key := valueRef{int32(attribute), v}
			if first, ok := owner[key]; ok {
				b.groups.join(n, first)
			} else {
				owner[key] = n
			}
		}
	})
	var count int
	b.symmetry.block, count = b.number()
	b.symmetry.blocks = make([]block, count)
	b.each(func(n int32, _ *Device) {
		of := &b.symmetry.blocks[b.symmetry.block[n]]
		of.devices = append(of.devices, n)
		of.last = max(of.last, b.symmetry.last[n])
	})
}

// classify finds the kind of a block and the classes of its devices. Counters and values are
// numbered in the order in which the devices name them, so that blocks of one kind get the same
// numbering.
func (b *blockBuilder) classify(of *block) {
	counters := make(map[counterRef]int)
	values := make(map[valueRef]int)
	own := make(map[string]int32)
	local := make([]int32, len(of.devices))
	var kindKey []byte
	for i, n := range of.devices {
		r := b.refs[n]
		d := b.search.device(r)
		key := b.appendDevice(b.key[:0], n, d)
		for _, charge := range d.charges {
			at := numbered(counters, &of.counters, counterRef{r.pool, charge.counter})
			key = binary.AppendUvarint(key, uint64(at)+1)
			key = charge.amount.AppendTo(key)
		}
		key = append(key, 0)
		for attribute, tied := range b.symmetry.tied {
			if v, ok := b.tie(n, attribute); tied && ok {
				at := numbered(values, &of.values, valueRef{int32(attribute), v})
				key = binary.AppendUvarint(key, uint64(at))
			}
		}
		class, ok := own[string(key)]
		if !ok {
			class = int32(len(own))
			own[string(key)] = class
		}
		local[i] = class
		kindKey = binary.AppendUvarint(kindKey, uint64(len(key)))
		kindKey = append(kindKey, key...)
		b.key = key
		of.simple = len(of.devices) == 1 && !d.shared && len(of.counters) == 0 && len(of.values) == 0
	}
	for _, c := range of.counters {
		kindKey = b.search.poolsOf[c.pool].left[c.counter].AppendTo(kindKey)
	}
	kind, ok := b.kinds[string(kindKey)]
	if !ok {
		kind = int32(len(b.classes))
		b.kinds[string(kindKey)] = kind
		b.classes = append(b.classes, b.nextClass)
		b.nextClass += int32(len(own))
	}
	of.kind = kind
	for i, n := range of.devices {
		b.symmetry.class[n] = b.classes[kind] + local[i]
	}
}

// numbered is the number of an item in a list, to which it is added if it is new.
func numbered[T comparable](numbers map[T]int, list *[]T, item T) int {
	n, ok := numbers[item]
	if !ok {
		n = len(*list)
		numbers[item] = n
		*list = append(*list, item)
	}
	return n
}

// appendDevice encodes a device, except for the counters it draws on and the values that tie
// it.
func (b *blockBuilder) appendDevice(key []byte, n int32, d *Device) []byte {
	alternatives := len(b.search.plan.prospects)
	outcomes := b.outcomes[int(n)*alternatives : (int(n)+1)*alternatives]
	key = append(key, outcomes...)
	for attribute, tied := range b.symmetry.tied {
		v, ok := b.tie(n, attribute)
		if tied && ok {
			key = append(key, 't')
			continue
		}
		key = binary.AppendVarint(append(key, 'v'), int64(v))
	}
	key = append(key, byte(b.search.taken[n]&takenByOthers), flag(d.consumes), flag(d.shared))
	if b.search.plan.pinned[n] {
		key = binary.AppendUvarint(append(key, 'p'), uint64(n))
	}
	if !d.shared {
		return append(key, flag(b.search.shareIn(n) != nil), ';')
	}
	if sh := b.search.shareIn(n); sh != nil {
		key = append(key, 's', flag(sh.others))
		for _, used := range sh.used {
			key = used.AppendTo(key)
		}
	}
	for i := range d.capacities {
		key = d.capacities[i].Value.AppendTo(append(key, 'c'))
	}
	for a := range b.search.claims.alternatives() {
		if outcomes[a.number] > 0 {
			for _, takes := range b.search.match(d.pool, a.filter).verdicts[d.index].Consumed {
				key = takes.Amount.AppendTo(append(key, 't'))
			}
		}
	}
	return append(key, ';')
}

func flag(b bool) byte {
	if b {
		return 1
	}
	return 0
}
