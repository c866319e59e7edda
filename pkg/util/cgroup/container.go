package cgroup

import (
	"errors"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// ContainerOf returns a function that finds a process's container in proc, which must be
// the root of the host's /proc, such as os.DirFS("/proc"). The answer is the runtime's
// id, 64 hexadecimal digits, or empty for a process that has ended or runs in no
// container. It is not ok if /proc cannot be read.
func ContainerOf(proc fs.FS) func(pid int) (containerID string, ok bool) {
	return func(pid int) (string, bool) {
		text, err := fs.ReadFile(proc, strconv.Itoa(pid)+"/cgroup")
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ESRCH) {
			// It has ended, perhaps between the opening of the file and its reading.
			return "", true
		}
		if err != nil {
			return "", false
		}
		return containerOfCgroups(string(text)), true
	}
}

// containerOfCgroups reads /proc/PID/cgroup, which has lines of "hierarchy:controllers:path"
// (cgroups(7)): one with version 2, one for each hierarchy with version 1, some of which
// may be left at the root.
func containerOfCgroups(text string) string {
	for line := range strings.Lines(text) {
		if fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3); len(fields) == 3 {
			if id := containerOfPath(fields[2]); id != "" {
				return id
			}
		}
	}
	return ""
}

// containerCgroup is what runtimes call a container's cgroup: with systemd
// "cri-containerd-ID.scope", "crio-ID.scope" or "docker-ID.scope", with the cgroupfs driver
// "ID", and "slice:cri-containerd:ID" where the two are mixed.
var containerCgroup = regexp.MustCompile(`^(?:(.*)[-:])?([0-9a-f]{64})(?:\.scope)?$`)

// containerOfPath finds the id in the path of a cgroup. The outermost one below the
// kubelet's folder is the pod's container: it may run containers of its own, and the
// node itself may be one. CRI-O's monitor of a container (conmon) is not in it.
func containerOfPath(path string) string {
	parts := strings.Split(path, "/")
	kubelet := slices.IndexFunc(parts, func(part string) bool { return strings.Contains(part, "kubepods") })

	// With mixed drivers, one part names both the kubelet's slice and the container.
	for _, part := range parts[max(kubelet, 0):] {
		if name := containerCgroup.FindStringSubmatch(part); name != nil && !strings.Contains(name[1], "conmon") {
			return name[2]
		}
	}
	return ""
}

// podCgroup matches a pod's folder in /proc/PID/cgroup: "pod<UID>", with "_" for "-" under
// systemd. The UID of a static pod has no dashes.
var podCgroup = regexp.MustCompile(`[/-]pod([0-9a-f_-]{32,36})[/.]`)

// PodOf returns the UID of a process's pod; empty if it has none, or has ended.
func PodOf(proc fs.FS, pid int) string {
	cgroups, err := fs.ReadFile(proc, strconv.Itoa(pid)+"/cgroup")
	if match := podCgroup.FindSubmatch(cgroups); err == nil && match != nil {
		return strings.ReplaceAll(string(match[1]), "_", "-")
	}
	return ""
}
