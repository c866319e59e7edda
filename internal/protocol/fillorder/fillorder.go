// Package fillorder gives each node a fixed place in the order in which pods fill nodes, so that the
// last nodes stay free for large pods. The chart's admission policy makes pods prefer low numbers.
package fillorder

import (
	"crypto/sha256"
	"encoding/binary"
	"strconv"
)

const (
	// Label is the Node's label. Its value is from 0, which is filled first, to [Last].
	Label = "apportion.dev/fill-order"
	// Last is the highest number.
	Last = 15
)

// Of returns the label's value for a node. Larger nodes tend to come later, but a hash of the name
// decides most: if all small nodes came first, other pods would use up the GPU models that only
// those nodes have.
func Of(node string, gpus int) string {
	sizes := [...]int{2, 4, 8}
	sum := sha256.Sum256([]byte(node))
	number := int(binary.BigEndian.Uint32(sum[:]) % uint32(Last+1-len(sizes)))

	for _, size := range sizes {
		if gpus >= size {
			number++
		}
	}
	return strconv.Itoa(number)
}

// Valid reports whether pods recognize a value. They compare text, so "07" is not valid.
func Valid(value string) bool {
	number, err := strconv.Atoi(value)
	return err == nil && number >= 0 && number <= Last && strconv.Itoa(number) == value
}
