// Package clocktest is for tests of what happens when a machine's clock is set.
package clocktest

import (
	"time"
	"unsafe"
)

// Set returns t as it would read after the wall clock was set: the monotonic reading is unchanged.
// Package time cannot make such a value, so this changes the seconds in its memory layout.
func Set(t time.Time, by time.Duration) time.Time {
	*(*uint64)(unsafe.Pointer(&t)) += uint64(int64(by/time.Second)) << 30
	return t
}
