package packing

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
)

const (
	// FillOrderLabel is the Node's label. Its value is from 0, which is filled first, to [LastInFillOrder].
	FillOrderLabel = "apportion.dev/fill-order"
	// LastInFillOrder is the highest number.
	LastInFillOrder = 15
)

// FillOrderOf returns the label's value for a node. Larger nodes tend to come later, but a hash of the name
// decides most: if all small nodes came first, other pods would use up the GPU models that only
// those nodes have.
func FillOrderOf(node string, gpus int) string {
	sizes := [...]int{2, 4, 8}
	sum := sha256.Sum256([]byte(node))
	number := int(binary.BigEndian.Uint32(sum[:]) % uint32(LastInFillOrder+1-len(sizes)))

	for _, size := range sizes {
		if gpus >= size {
			number++
		}
	}
	return strconv.Itoa(number)
}

// ValidFillOrder reports whether pods recognize a value. They compare text, so "07" is not valid.
func ValidFillOrder(value string) bool {
	number, err := strconv.Atoi(value)
	return err == nil && number >= 0 && number <= LastInFillOrder && strconv.Itoa(number) == value
}
