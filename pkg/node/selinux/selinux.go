// Package selinux labels the files that the node's programs give to containers, and knows
// which containers SELinux confines.
package selinux

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Switch exists where SELinux is on. Its files are a mount of the host, which no container has.
const Switch = "/sys/fs/selinux"

// Share lets containers that SELinux confines use some files, if the file at switchPath exists.
func Share(switchPath string, files ...string) error {
	if _, err := os.Stat(switchPath); errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	for _, file := range files {
		if err := unix.Lsetxattr(file, "security.selinux", []byte("system_u:object_r:container_file_t:s0"), 0); err != nil {
			return fmt.Errorf("set the SELinux label of %s: %w", file, err)
		}
	}
	return nil
}

// sharedLabels are the types and levels that all containers may use. The second is Bottlerocket's name for the first.
var sharedLabels = []string{"container_file_t:s0", "local_t:s0"}

// IsShared reports whether a file is known to have a label that lets confined containers use it.
func IsShared(file string) bool {
	label := make([]byte, 256)
	n, err := unix.Lgetxattr(file, "security.selinux", label)
	if err != nil {
		return false
	}

	_, rest, _ := strings.Cut(strings.TrimSuffix(string(label[:n]), "\x00"), ":object_r:")
	return slices.Contains(sharedLabels, rest)
}
