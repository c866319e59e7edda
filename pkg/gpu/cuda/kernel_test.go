package cuda

import (
	"testing"

	"apportion.dev/apportion/pkg/gpu/measure"
)

func TestEveryThreadMustBeRight(t *testing.T) {
	// With the input 7: 7 xor 0, 8 xor 0x9e37, 11 xor 0x13c6e.
	const sum = 7 + 0x9e3f + 0x13c65
	for _, test := range []struct {
		name    string
		numbers []uint32
		want    measure.Kernel
		correct bool
	}{
		{"right", []uint32{7, 0x9e3f, 0x13c65}, measure.Kernel{Threads: 3, Result: sum, Expected: sum}, true},
		{"swapped", []uint32{0x9e3f, 7, 0x13c65}, measure.Kernel{Threads: 3, Wrong: 2, Result: sum, Expected: sum}, false},
		{"not run", []uint32{0, 0, 0}, measure.Kernel{Threads: 3, Wrong: 3, Expected: sum}, false},
		{"no threads", nil, measure.Kernel{}, false},
	} {
		if got := judge(test.numbers, 7); *got != test.want || got.Correct() != test.correct {
			t.Errorf("%s: got %+v, correct: %v; want %+v, %v", test.name, *got, got.Correct(), test.want, test.correct)
		}
	}
}
