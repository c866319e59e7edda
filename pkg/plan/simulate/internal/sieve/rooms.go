package sieve

import (
	"math/bits"
	"slices"
)

// Amounts are amounts of some things, in an order on which their users agree.
type Amounts []float64

func (a Amounts) covers(need Amounts) bool {
	for i, amount := range need {
		if a[i] < amount {
			return false
		}
	}
	return true
}

// Room is the most that a place can give: any one of these amounts.
type Room []Amounts

// With adds amounts, and leaves out whatever others cover.
func (r Room) With(more Amounts) Room {
	if r.Covers(more) {
		return r
	}
	return append(slices.DeleteFunc(r, more.covers), more)
}

// Covers says whether there is room for a need.
func (r Room) Covers(need Amounts) bool {
	for _, a := range r {
		if a.covers(need) {
			return true
		}
	}
	return false
}

// blockRoom is how many amounts sum up the rooms of a block. One would let a place with only CPU
// left and one with only memory look like a place with both.
const blockRoom = 4

// Rooms are the rooms of those places whose room is known. The zero value knows none.
type Rooms struct {
	known  Set
	blocks map[int]*block
}

// block is the places of one word.
type block struct {
	rooms [wordBits]Room
	// most covers all of them, unless it is stale.
	most  Room
	stale bool
}

// Set records the room of a place.
func (r *Rooms) Set(place int, room Room) {
	if r.blocks == nil {
		r.blocks = map[int]*block{}
	}
	b := r.blocks[place/wordBits]
	if b == nil {
		b = &block{}
		r.blocks[place/wordBits] = b
	}
	b.rooms[place%wordBits], b.stale = room, true
	r.known.Add(place)
}

// Forget makes the room of a place unknown.
func (r *Rooms) Forget(place int) { r.known.Remove(place) }

// lacking returns those of some places of a word that are known to have no room for a need.
func (r *Rooms) lacking(w int, places uint64, need Amounts) (lacking uint64) {
	places &= r.known.word(w)
	if places == 0 {
		return 0
	}
	b := r.blocks[w]
	if b.stale {
		b.sumUp()
	}
	if !b.most.Covers(need) {
		return places
	}
	for ; places != 0; places &= places - 1 {
		if i := bits.TrailingZeros64(places); !b.rooms[i].Covers(need) {
			lacking |= bit(i)
		}
	}
	return lacking
}

func (b *block) sumUp() {
	b.most, b.stale = nil, false
	for _, room := range b.rooms {
		for _, amounts := range room {
			b.most = b.most.With(amounts)
		}
	}
	if len(b.most) <= blockRoom {
		return
	}
	// Neighbours in this order are alike, so little is lost by merging them.
	slices.SortFunc(b.most, slices.Compare)
	var merged Room
	for group := range slices.Chunk(b.most, (len(b.most)+blockRoom-1)/blockRoom) {
		most := slices.Clone(group[0])
		for _, amounts := range group {
			for i, amount := range amounts {
				most[i] = max(most[i], amount)
			}
		}
		merged = append(merged, most)
	}
	b.most = merged
}
