// Package shortage tells a lack of the machine's resources, which passes, from other errors.
package shortage

import (
	"errors"
	"slices"
	"syscall"
)

var errnos = []error{syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ENOSPC, syscall.EDQUOT}

// Is reports whether an error comes from a lack of processes, memory, file descriptors or disk space.
func Is(err error) bool {
	return slices.ContainsFunc(errnos, func(errno error) bool { return errors.Is(err, errno) })
}
