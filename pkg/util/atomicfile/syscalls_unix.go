//go:build unix

package atomicfile

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Kinds of lock for [Flock].
const (
	Shared    = unix.LOCK_SH
	Exclusive = unix.LOCK_EX
)

// Flock is flock(2), tried again when a signal interrupts it.
func Flock(f *os.File, how int) error {
	for {
		if err := unix.Flock(int(f.Fd()), how); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
