package fit

import (
	"encoding/binary"
	"math/big"
	"math/bits"

	"k8s.io/apimachinery/pkg/api/resource"
)

// Amount is a quantity as a whole number of nanos (10^-9), the finest unit that a
// [resource.Quantity] of the API can have. Sums and comparisons are exact. Numbers below 2^120
// nanos (10^27 units), which covers every practical quantity, are kept in two words. Amounts
// are immutable.
type Amount struct {
	hi int64
	lo uint64
	// huge is set for larger numbers, and then hi and lo are 0.
	huge *big.Int
}

const (
	nanos = 1_000_000_000
	// smallHi bounds hi so that the sum of two amounts cannot overflow.
	smallHi = 1 << 56
	// maxExponent caps powers of ten: 1e2000000000 parses as a quantity.
	maxExponent = 4096
)

// NewAmount converts a quantity. Anything finer than a nano, which no parsed quantity has,
// is rounded away from zero.
func NewAmount(q resource.Quantity) Amount {
	if v, ok := q.AsInt64(); ok {
		return amountOf(v)
	}
	q = q.DeepCopy()
	dec := q.AsDec()
	// The number is unscaled * 10^-scale.
	if dec.Scale() > 9 {
		q.RoundUp(resource.Nano)
		dec = q.AsDec()
	}
	exponent := min(9-int64(dec.Scale()), maxExponent)
	power := new(big.Int).Exp(big.NewInt(10), big.NewInt(exponent), nil)
	return normalize(power.Mul(power, dec.UnscaledBig()))
}

// amountOf is the amount of a whole number of units.
func amountOf(v int64) Amount {
	if v < 0 {
		hi, lo := bits.Mul64(uint64(-v), nanos)
		return Amount{hi: int64(hi), lo: lo}.negated()
	}
	hi, lo := bits.Mul64(uint64(v), nanos)
	return Amount{hi: int64(hi), lo: lo}
}

func (a Amount) negated() Amount {
	if a.huge != nil {
		return normalize(new(big.Int).Neg(a.huge))
	}
	lo, borrow := bits.Sub64(0, a.lo, 0)
	return Amount{hi: -a.hi - int64(borrow), lo: lo}
}

// Plus is a + b.
func (a Amount) Plus(b Amount) Amount {
	if a.huge == nil && b.huge == nil {
		lo, carry := bits.Add64(a.lo, b.lo, 0)
		sum := Amount{hi: a.hi + b.hi + int64(carry), lo: lo}
		if sum.hi < smallHi && sum.hi >= -smallHi {
			return sum
		}
		return Amount{huge: sum.bigInt()}
	}
	return normalize(new(big.Int).Add(a.bigInt(), b.bigInt()))
}

// Minus is a - b.
func (a Amount) Minus(b Amount) Amount { return a.Plus(b.negated()) }

// cmp is -1, 0 or 1 if a is less than, equal to or more than b.
func (a Amount) cmp(b Amount) int {
	switch {
	case a.huge != nil || b.huge != nil:
		return a.bigInt().Cmp(b.bigInt())
	case a.hi < b.hi:
		return -1
	case a.hi > b.hi:
		return 1
	case a.lo < b.lo:
		return -1
	case a.lo > b.lo:
		return 1
	}
	return 0
}

// Less says whether a is less than b.
func (a Amount) Less(b Amount) bool { return a.cmp(b) < 0 }

// Positive says whether a is more than 0.
func (a Amount) Positive() bool { return a.cmp(Amount{}) > 0 }

// Times is how many times step fits into a, at most limit. A step that is not positive fits any
// number of times.
func (a Amount) Times(step Amount, limit int) int {
	if !step.Positive() {
		return limit
	}
	n := 0
	for sum := step; n < limit && !a.Less(sum); n++ {
		sum = sum.Plus(step)
	}
	return n
}

// Float is the amount in units, approximately.
func (a Amount) Float() float64 {
	if a.huge == nil && a.hi >= 0 {
		return (float64(a.hi)*(1<<64) + float64(a.lo)) / nanos
	}
	f, _ := new(big.Float).SetInt(a.bigInt()).Float64()
	return f / nanos
}

// AppendTo appends an encoding. Different amounts have different encodings.
func (a Amount) AppendTo(key []byte) []byte {
	if a.huge != nil {
		text := a.huge.Append(nil, 62)
		key = append(key, 1)
		key = binary.AppendUvarint(key, uint64(len(text)))
		return append(key, text...)
	}
	key = append(key, 0)
	key = binary.AppendVarint(key, a.hi)
	return binary.AppendUvarint(key, a.lo)
}

func (a Amount) bigInt() *big.Int {
	if a.huge != nil {
		return a.huge
	}
	n := big.NewInt(a.hi)
	n.Lsh(n, 64)
	return n.Add(n, new(big.Int).SetUint64(a.lo))
}

// normalize takes ownership of n.
func normalize(n *big.Int) Amount {
	if n.BitLen() > 120 {
		return Amount{huge: n}
	}
	lo := new(big.Int).And(n, new(big.Int).SetUint64(^uint64(0)))
	return Amount{hi: new(big.Int).Rsh(n, 64).Int64(), lo: lo.Uint64()}
}
