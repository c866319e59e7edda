// Package ptx interprets the small part of PTX that the kernel of "apportion check" is written in:
// one kernel without branches, on unsigned integers. It refuses everything else. The meaning of the
// instructions is that of NVIDIA's "Parallel Thread Execution ISA", chapter "Instruction Set".
package ptx

import "slices"

// Kernel is a parsed kernel.
type Kernel struct {
	Name string
	// ParameterBits are the widths of its parameters.
	ParameterBits []int
	// values are those that a thread starts with: the special registers, the parameters, then
	// registers and constants.
	values []uint64
	code   []instruction
}

// The special registers, by their places among a thread's values.
const (
	threadInBlock = iota
	blockSize
	blockInGrid
	firstParameter
)

// instruction is an operation with the places of its operands, the destination first.
type instruction struct {
	// compute is nil for a store.
	compute  func(a, b, c uint64) uint64
	operands [4]int
}

// kind is what an operand must be.
type kind struct {
	role role
	bits int
}

type role int

const (
	register role = iota
	// source is a register or a constant.
	source
	// special is a source or a special register.
	special
	// parameter and address are written in brackets.
	parameter
	address
)

// operation is an instruction's name in the table of those that are known.
type operation struct {
	operands []kind
	compute  func(a, b, c uint64) uint64
}

var (
	r32, r64 = kind{register, 32}, kind{register, 64}
	s32, s64 = kind{source, 32}, kind{source, 64}

	operations = map[string]operation{
		"ld.param.u32":  {[]kind{r32, {parameter, 32}}, first},
		"ld.param.u64":  {[]kind{r64, {parameter, 64}}, first},
		"mov.u32":       {[]kind{r32, {special, 32}}, first},
		"add.u64":       {[]kind{r64, s64, s64}, func(a, b, _ uint64) uint64 { return a + b }},
		"mul.lo.u32":    {[]kind{r32, s32, s32}, func(a, b, _ uint64) uint64 { return uint64(uint32(a * b)) }},
		"mul.wide.u32":  {[]kind{r64, s32, s32}, func(a, b, _ uint64) uint64 { return a * b }},
		"mad.lo.u32":    {[]kind{r32, s32, s32, s32}, func(a, b, c uint64) uint64 { return uint64(uint32(a*b + c)) }},
		"xor.b32":       {[]kind{r32, s32, s32}, func(a, b, _ uint64) uint64 { return a ^ b }},
		"st.global.u32": {[]kind{{address, 64}, r32}, nil},
		// Global memory has the same addresses in the generic address space.
		"cvta.to.global.u64": {[]kind{r64, r64}, first},
	}
)

func first(a, _, _ uint64) uint64 { return a }

// Run runs the threads of a grid of one dimension, one after the other. There must be an
// argument for each parameter. It ends at the first store that fails.
func (k *Kernel) Run(blocks, threads uint32, arguments []uint64, store func(address uint64, value uint32) error) error {
	start := slices.Clone(k.values)
	copy(start[firstParameter:firstParameter+len(k.ParameterBits)], arguments)
	v := make([]uint64, len(start))
	for block := range blocks {
		for thread := range threads {
			copy(v, start)
			v[threadInBlock], v[blockSize], v[blockInGrid] = uint64(thread), uint64(threads), uint64(block)
			for _, i := range k.code {
				o := i.operands
				if i.compute != nil {
					v[o[0]] = i.compute(v[o[1]], v[o[2]], v[o[3]])
				} else if err := store(v[o[0]], uint32(v[o[1]])); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
