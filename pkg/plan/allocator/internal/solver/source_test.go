package solver_test

import "math/rand/v2"

// Source is where a generator's choices come from. The same choices give the same case.
type Source interface {
	// Intn returns a number from 0 to n-1. 0 is the plainest choice.
	Intn(n int) int
}

// Seeded returns a source of pseudo-random choices.
func Seeded(seed uint64) Source {
	return seeded{rand.New(rand.NewPCG(seed, 0))}
}

type seeded struct{ *rand.Rand }

func (s seeded) Intn(n int) int { return s.IntN(n) }

// Bytes returns a source that uses one byte of data for each choice, and 0 once data runs out.
// Go's fuzzer mutates and shrinks the generated case by changing bytes.
func Bytes(data []byte) Source {
	return &byteSource{data}
}

type byteSource struct{ data []byte }

func (b *byteSource) Intn(n int) int {
	if n <= 1 || len(b.data) == 0 {
		return 0
	}
	choice := int(b.data[0])
	b.data = b.data[1:]
	return choice % n
}

// pick returns one of choices.
func pick[T any](source Source, choices ...T) T {
	return choices[source.Intn(len(choices))]
}

// oneIn is true once in n times.
func oneIn(source Source, n int) bool {
	return source.Intn(n) == n-1
}
