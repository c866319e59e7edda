package mps

import (
	"errors"
	"fmt"
	"regexp"

	"k8s.io/apimachinery/pkg/types"

	gpufacts "apportion.dev/apportion/pkg/gpu"
)

// ErrUnavailable says that a GPU cannot have an MPS daemon here: the supervisor is not deployed,
// the NVIDIA driver has no MPS, or the daemon has never done anything but exit. Waiting does not help,
// so a caller that can do without MPS may go on without it. A slow daemon, a failure that may pass, or
// a supervisor that does not answer now, gives a different error.
var ErrUnavailable = errors.New("MPS is not available")

func unavailable(format string, args ...any) error {
	return fmt.Errorf("%w: %w", ErrUnavailable, fmt.Errorf(format, args...))
}

// isLasting reports whether a daemon's start would fail in the same way the next time. A shortage of
// processes, memory or files would not.
func isLasting(err error) bool {
	return errors.Is(err, errExited) || errors.Is(err, errNoInterpreter) || errors.Is(err, errNoPropagation)
}

// claimName admits more than the UIDs that Kubernetes makes, but nothing that has a
// meaning in a path.
var claimName = regexp.MustCompile(`^[0-9A-Za-z][0-9A-Za-z-]{0,62}$`)

// errName says that a name is not a well-formed GPU or claim name.
var errName = errors.New("bad name")

// checkNames keeps anything but UUIDs and UIDs out of paths.
func checkNames(gpu string, claim types.UID) error {
	if !gpufacts.IsUUID(gpu) {
		return fmt.Errorf("%w: %q is not the UUID of a GPU", errName, gpu)
	}
	if !claimName.MatchString(string(claim)) {
		return fmt.Errorf("%w: %q is not the UID of a claim", errName, claim)
	}
	return nil
}
