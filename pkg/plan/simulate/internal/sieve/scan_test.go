package sieve_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
)

// randomSet returns a set and the same as a map. Some have all of their first places.
func randomSet(r *rand.Rand, n int) (*sieve.Set, map[int]bool) {
	set, model := &sieve.Set{}, map[int]bool{}
	for _, place := range slices.Concat(r.Perm(n)[:r.IntN(n)/2], r.Perm(r.IntN(n))) {
		set.Add(place)
		model[place] = true
	}
	for range r.IntN(3) {
		place := r.IntN(n)
		set.Remove(place)
		delete(model, place)
	}
	return set, model
}

func TestAScanYieldsWhatNothingRulesOut(t *testing.T) {
	for seed := range uint64(500) {
		r := rand.New(rand.NewPCG(seed, 0))
		n := 1 + r.IntN(300)
		plain, inPlain := randomSet(r, n)
		some, inSome := randomSet(r, n)
		except, inExcept := randomSet(r, n)
		scan := sieve.Scan{Rooms: &sieve.Rooms{}, Need: sieve.Amounts{r.Float64(), r.Float64()}, Lacking: &sieve.Set{}}
		scan.Skip(plain)
		scan.Skip(some, except, nil)
		var want []int
		for place := range n {
			fits := r.IntN(4) == 0 // Its room is unknown.
			if !fits {
				var room sieve.Room
				for range r.IntN(4) {
					a := r.Float64()
					b := (1 - a) * (0.9 + r.Float64()/10)
					room, fits = room.With(sieve.Amounts{a, b}), fits || a >= scan.Need[0] && b >= scan.Need[1]
				}
				scan.Rooms.Set(place, room)
			}
			if fits && !inPlain[place] && (!inSome[place] || inExcept[place]) {
				want = append(want, place)
			}
		}
		if got := slices.Collect(scan.Below(n)); !slices.Equal(got, want) || slices.ContainsFunc(want, scan.Lacking.Has) || plain.Len() != len(inPlain) {
			t.Fatalf("seed %d: %v, and not %v", seed, got, want)
		}
	}
}

func TestASetThatIsAddedDuringAScanCountsAtOnce(t *testing.T) {
	var scan sieve.Scan
	var got []int
	for place := range scan.Below(4) {
		got = append(got, place)
		scan.Skip(sieve.Of(place + 1))
	}
	if !slices.Equal(got, []int{0, 2}) {
		t.Errorf("%v", got)
	}
}
