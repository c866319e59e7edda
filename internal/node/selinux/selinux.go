// Package selinux labels the files that the node's programs give to containers.
package selinux

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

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
