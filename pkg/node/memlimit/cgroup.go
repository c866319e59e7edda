package memlimit

import (
	"fmt"
	"io/fs"
	"strconv"

	"apportion.dev/apportion/pkg/util/cgroup"
)

// OfContainer returns the full path of the folder of a container's cgroup, as NVML wants it. The
// process is the container's. The cgroup is never one that is shared with others, who would get its
// limit too: the root of the hierarchy, or the cgroup of this program, which the runtime started.
// root is the root folder, os.DirFS("/").
func OfContainer(root fs.FS, pid int) (string, error) {
	process := strconv.Itoa(pid)
	theirs, err := cgroup.MembershipOf(root, process)
	if err != nil {
		return "", err
	}
	own, err := cgroup.MembershipOf(root, "self")
	if err != nil {
		return "", err
	}
	if theirs.Path == "/" || theirs == own {
		return "", fmt.Errorf("the container has no cgroup of its own: process %s is in %s, as others are", process, theirs.Path)
	}
	return theirs.Folder(root, process)
}

// Of returns the full path of the folder of a process's cgroup, as this program sees
// it. The process is a number or "self", and root the root folder, os.DirFS("/").
func Of(root fs.FS, process string) (string, error) { return cgroup.Of(root, process) }

const wantsV2 = cgroup.WantsV2
