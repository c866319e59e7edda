// Package sieve passes over the places that are known not to suit, 64 at a time. Places are
// numbered from 0; it knows nothing of them but their labels and their room.
package sieve

import (
	"math/bits"
	"slices"
)

const (
	wordBits = 64
	fullWord = ^uint64(0)
)

// Set is a set of places. It takes memory for the range between its members. The zero value is
// empty, and so is nil for reading.
type Set struct {
	// words start at word number first.
	first int
	words []uint64
	// full is how many words from number 0 on have all their places.
	full int
	size int
}

// Of returns a set of one place.
func Of(place int) *Set {
	s := &Set{}
	s.Add(place)
	return s
}

// Len is the number of places.
func (s *Set) Len() int { return s.size }

// Has says whether a place is in the set.
func (s *Set) Has(place int) bool { return s.word(place/wordBits)&bit(place) != 0 }

// Add adds a place.
func (s *Set) Add(place int) { s.addWord(place/wordBits, bit(place)) }

// Remove takes a place out.
func (s *Set) Remove(place int) {
	if s.Has(place) {
		s.words[place/wordBits-s.first] &^= bit(place)
		s.full, s.size = min(s.full, place/wordBits), s.size-1
	}
}

func bit(place int) uint64 { return 1 << (place % wordBits) }

func (s *Set) word(w int) uint64 {
	if s == nil || w < s.first || w >= s.first+len(s.words) {
		return 0
	}
	return s.words[w-s.first]
}

func (s *Set) addWord(w int, places uint64) {
	switch {
	case places == 0:
		return
	case len(s.words) == 0:
		s.first = w
	case w < s.first:
		s.words, s.first = slices.Concat(make([]uint64, s.first-w), s.words), w
	}
	for w >= s.first+len(s.words) {
		s.words = append(s.words, 0)
	}
	s.size += bits.OnesCount64(places &^ s.words[w-s.first])
	s.words[w-s.first] |= places
	for s.word(s.full) == fullWord {
		s.full++
	}
}
