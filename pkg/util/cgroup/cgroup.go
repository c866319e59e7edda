// Package cgroup finds the directory of the cgroup in which a process's GPU memory is counted, and
// the container that a process is in.
package cgroup

import (
	"bytes"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
)

// Of returns the full path of the folder of a process's cgroup, as this program sees
// it. The process is a number or "self", and root the root folder, os.DirFS("/").
func Of(root fs.FS, process string) (string, error) {
	m, err := MembershipOf(root, process)
	if err != nil {
		return "", err
	}
	return m.Folder(root, process)
}

// WantsV2 is the advice for a node on which NVML accepts no cgroup.
const WantsV2 = "NVML limits the memory of cgroups of version 2, boot the node with systemd.unified_cgroup_hierarchy=1"

// Membership is the place of a process in a hierarchy of cgroups.
type Membership struct {
	// v1 says that the hierarchy belongs to the cgroup v1 memory controller.
	v1 bool
	// Path is below the root of the hierarchy, or of the cgroup namespace.
	Path string
}

// MembershipOf reads /proc/PID/cgroup (cgroups(7)). On a node with a v1 memory controller,
// processes may also be in v2 cgroups. There the v1 cgroup always counts: runtimes then do not show
// a container its v2 cgroup, and the hook and the container have to find the same one. NVML decides
// whether to accept it.
func MembershipOf(root fs.FS, process string) (Membership, error) {
	data, err := fs.ReadFile(root, path.Join("proc", process, "cgroup"))
	if err != nil {
		return Membership{}, fmt.Errorf("find the cgroup of process %s: %w", process, err)
	}
	v2, memory := parseCgroups(string(data))
	m := Membership{Path: v2}
	if memory != "" {
		m = Membership{v1: true, Path: memory}
	}
	switch {
	case m.Path == "":
		return Membership{}, fmt.Errorf("process %s is in no cgroup that has memory: %s", process, WantsV2)
	case slices.Contains(strings.Split(m.Path, "/"), ".."):
		return Membership{}, fmt.Errorf("process %s is outside the cgroup namespace of this program", process)
	}
	return m, nil
}

// parseCgroups returns the paths in the v2 hierarchy and in the v1 memory controller's hierarchy,
// empty where there is none.
func parseCgroups(text string) (v2, memory string) {
	for line := range strings.Lines(text) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(fields) != 3:
		case fields[0] == "0" && fields[1] == "":
			v2 = fields[2]
		case slices.Contains(strings.Split(fields[1], ","), "memory"):
			memory = fields[2]
		}
	}
	return v2, memory
}

// Folder finds the mount that shows a cgroup. It skips mounts that show another part of the tree or
// are hidden by another mount.
func (m Membership) Folder(root fs.FS, process string) (string, error) {
	data, err := fs.ReadFile(root, "proc/self/mountinfo")
	if err != nil {
		return "", fmt.Errorf("find where cgroups are mounted: %w", err)
	}
	mounts, err := mountinfo.GetMountsFromReader(bytes.NewReader(data), m.elsewhere)
	if err != nil {
		return "", fmt.Errorf("find where cgroups are mounted: %w", err)
	}
	for _, mount := range mounts {
		folder, ok := within(mount, m.Path)
		if !ok {
			continue
		}
		if info, err := fs.Stat(root, strings.TrimPrefix(folder, "/")); err == nil && info.IsDir() {
			return folder, nil
		}
	}
	return "", fmt.Errorf("process %s is in cgroup %s, which no mount shows here", process, m.Path)
}

// elsewhere filters out the mounts of other file systems and hierarchies.
func (m Membership) elsewhere(mount *mountinfo.Info) (skip, stop bool) {
	if m.v1 {
		return mount.FSType != "cgroup" || !slices.Contains(strings.Split(mount.VFSOptions, ","), "memory"), false
	}
	return mount.FSType != "cgroup2", false
}

// within is where a mount shows a cgroup, if it does: in a container it is often a
// mount of that cgroup alone.
func within(mount *mountinfo.Info, cgroup string) (string, bool) {
	rest, ok := strings.CutPrefix(cgroup, strings.TrimSuffix(mount.Root, "/"))
	if !ok || rest != "" && rest[0] != '/' {
		return "", false
	}
	return path.Join(mount.Mountpoint, rest), true
}
