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

// Rename is os.Rename.
func Rename(from, to string) error { return os.Rename(from, to) }

// Open is os.OpenFile.
func Open(name string, flags int, perm os.FileMode) (*os.File, error) {
	return os.OpenFile(name, flags, perm)
}

// Flock always fails: only programs on a node lock files, and nodes run Linux.
func Flock(*os.File, int) error { return errors.ErrUnsupported }
