package exporter

import (
	"io/fs"

	"apportion.dev/apportion/pkg/util/cgroup"
)

// ContainerOf returns a function that finds a process's container in proc, which must be
// the root of the host's /proc, such as os.DirFS("/proc"). The answer is the runtime's
// id, 64 hexadecimal digits, or empty for a process that has ended or runs in no
// container. It is not ok if /proc cannot be read.
func ContainerOf(proc fs.FS) func(pid int) (containerID string, ok bool) {
	return cgroup.ContainerOf(proc)
}
