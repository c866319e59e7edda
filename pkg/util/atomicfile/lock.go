//go:build unix

package atomicfile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Lock takes an exclusive lock on a file, which it makes if it is missing, and holds it until the
// file is closed. If somebody else has it, Lock calls busy once and, unless that fails, waits until
// ctx ends. It polls, as nothing can end the kernel's own wait. The polls slow down, but a free lock is
// taken within [LongestPoll].
func Lock(ctx context.Context, name string, busy func() error) (*os.File, error) {
	return lock(ctx, name, busy, LongestPoll)
}

// The shortest and the longest pause between two attempts to take a lock.
const (
	shortestPoll = 20 * time.Millisecond
	LongestPoll  = 900 * time.Millisecond
)

// LockEagerly is [Lock] with polls that do not slow down, for a lock that may be free only briefly.
func LockEagerly(ctx context.Context, name string, busy func() error) (*os.File, error) {
	return lock(ctx, name, busy, shortestPoll)
}

func lock(ctx context.Context, name string, busy func() error, longestPoll time.Duration) (*os.File, error) {
	file, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	for first := true; ; first = false {
		err := Flock(file, unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return file, nil
		case !errors.Is(err, unix.EWOULDBLOCK):
			err = fmt.Errorf("lock %s: %w", name, err)
		case first:
			err = busy()
		default:
			select {
			case <-ctx.Done():
			case <-time.After(min(shortestPoll+time.Since(began)/16, longestPoll)):
			}
			err = context.Cause(ctx)
		}
		if err != nil {
			return nil, errors.Join(err, file.Close())
		}
	}
}
