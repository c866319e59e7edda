// Package cgrouptest lays out a hierarchy of cgroup v2 in a temporary directory, for tests. It has
// only the files that say which controllers there are (cgroups(7), and the kernel's cgroup-v2.rst).
package cgrouptest

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Tree is the directories of a container's cgroup and of those above it.
type Tree struct{ Root, Pods, Pod, Container string }

// New creates a tree in which each cgroup enables the controllers for its children. With dmem
// among them, the NVIDIA driver has registered a GPU with that controller.
func New(t testing.TB, controllers ...string) Tree {
	t.Helper()
	root := t.TempDir()
	tree := Tree{root, filepath.Join(root, "pods"), filepath.Join(root, "pods/pod"), filepath.Join(root, "pods/pod/container")}
	if err := os.MkdirAll(tree.Container, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{tree.Root, tree.Pods, tree.Pod} {
		Enable(t, dir, controllers...)
	}
	if slices.Contains(controllers, "dmem") {
		Write(t, root, "dmem.capacity", "nvidia/00000000:07:00.0/vidmem 42949672960")
	}
	return tree
}

// Enable sets the controllers that the children of a cgroup have.
func Enable(t testing.TB, dir string, controllers ...string) {
	t.Helper()
	Write(t, dir, "cgroup.subtree_control", strings.Join(controllers, " "))
}

// Write writes a file of one line.
func Write(t testing.TB, dir, name, line string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

// Replace puts a new cgroup in the place of one. The old directory is moved away and not removed,
// so that the new one cannot get its inode.
func Replace(t testing.TB, dir string) {
	t.Helper()
	if err := os.Rename(dir, filepath.Join(t.TempDir(), "removed")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
}
