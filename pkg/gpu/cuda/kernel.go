package cuda

import (
	_ "embed"

	"apportion.dev/apportion/pkg/gpu/measure"
)

// PTX is the kernel's source.
//
//go:embed kernel.ptx
var PTX string

// judge compares the numbers that the kernel's threads stored with those that the CPU computes.
func judge(numbers []uint32, input uint32) *measure.Kernel {
	k := &measure.Kernel{Threads: len(numbers)}
	for index, got := range numbers {
		i := uint32(index)
		want := (i*i + input) ^ (i * 40503)
		k.Result += uint64(got)
		k.Expected += uint64(want)
		if got != want {
			k.Wrong++
		}
	}
	return k
}
