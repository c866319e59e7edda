//go:build !unix

package atomicfile

import (
	"errors"
	"os"
)

// Kinds of lock for [Flock].
const (
	Shared = iota + 1
	Exclusive
)

// Flock always fails: only programs on a node lock files, and nodes run Linux.
func Flock(*os.File, int) error { return errors.ErrUnsupported }
