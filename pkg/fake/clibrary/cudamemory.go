package clibrary

import "slices"

// deviceMemory is the address space of a context. Only what was written takes this process's memory.
type deviceMemory struct {
	allocations []span
	// words are by their addresses, which are multiples of 4.
	words map[uint64]uint32
}

type span struct{ start, bytes uint64 }

// add returns the address of a new allocation. Allocations lie 1 TiB apart, which no GPU has, so
// that a kernel that leaves its own is noticed.
func (m *deviceMemory) add(bytes uint64) uint64 {
	start := uint64(len(m.allocations)+1) << 40
	m.allocations = append(m.allocations, span{start, bytes})
	return start
}

// remove returns the bytes of the allocation that starts at an address, or 0. The address is not used again.
func (m *deviceMemory) remove(start uint64) uint64 {
	for i, s := range m.allocations {
		if s.start == start {
			m.allocations[i].bytes = 0
			return s.bytes
		}
	}
	return 0
}

// has says whether the bytes from an address on are in one allocation.
func (m *deviceMemory) has(address, bytes uint64) bool {
	return slices.ContainsFunc(m.allocations, func(s span) bool {
		return address >= s.start && bytes <= s.bytes && address-s.start <= s.bytes-bytes
	})
}

func (m *deviceMemory) store(address uint64, value uint32) error {
	if address%4 != 0 || !m.has(address, 4) {
		return errIllegalAddress
	}
	if m.words == nil {
		m.words = map[uint64]uint32{}
	}
	m.words[address] = value
	return nil
}

// read copies memory, in which words have their lowest byte first.
func (m *deviceMemory) read(to []byte, from uint64) {
	for i := range to {
		address := from + uint64(i)
		to[i] = byte(m.words[address&^3] >> (address % 4 * 8))
	}
}
