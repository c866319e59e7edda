package sieve

import (
	"iter"
	"math/bits"
)

// Scan goes through the places that nothing rules out. Its sets may grow, and more may be added,
// while it runs.
type Scan struct {
	// Rooms, if not nil, rules out places without room for Need. These are added to Lacking, if that
	// is not nil.
	Rooms   *Rooms
	Need    Amounts
	Lacking *Set

	skips []skip
}

type skip struct {
	places *Set
	except []*Set
}

// Skip rules out places, except those in any of some other sets.
func (s *Scan) Skip(places *Set, except ...*Set) {
	if places != nil {
		s.skips = append(s.skips, skip{places, except})
	}
}

// Below yields the places below n that are not ruled out, in order.
func (s *Scan) Below(n int) iter.Seq[int] {
	return func(yield func(int) bool) {
		for w := s.start(); w*wordBits < n; w++ {
			left := s.sift(w, fullWord>>max(0, (w+1)*wordBits-n))
			if s.Rooms != nil {
				lacking := s.Rooms.lacking(w, left, s.Need)
				left &^= lacking
				if s.Lacking != nil {
					s.Lacking.addWord(w, lacking)
				}
			}
			for ; left != 0; left = s.sift(w, left&(left-1)) {
				if !yield(w*wordBits + bits.TrailingZeros64(left)) {
					return
				}
			}
		}
	}
}

// start is the first word that no single set rules out.
func (s *Scan) start() (w int) {
	for _, skip := range s.skips {
		if len(skip.except) == 0 {
			w = max(w, skip.places.full)
		}
	}
	return w
}

// sift returns those of some places of a word that no set rules out.
func (s *Scan) sift(w int, places uint64) uint64 {
	for i := 0; i < len(s.skips) && places != 0; i++ {
		out := s.skips[i].places.word(w)
		for _, except := range s.skips[i].except {
			out &^= except.word(w)
		}
		places &^= out
	}
	return places
}
