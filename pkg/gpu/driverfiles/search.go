// Package driverfiles finds the files of an NVIDIA driver installation: its root directory on a
// node, and the libraries, programs and device nodes in that root. NVML, CDI specs and the
// programs that are run all use this search, so they cannot disagree.
//
// Symbolic links are resolved as the node resolves them: an absolute target is a path below the
// root, not one of this process. Nothing is cached, because a driver may be installed or moved
// at any time. The package loads and runs nothing.
package driverfiles

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// roots are where platforms install the driver on a node, in order of preference.
var roots = []string{
	"/run/nvidia/driver",          // the GPU Operator's driver container
	"/home/kubernetes/bin/nvidia", // GKE with Container-Optimized OS
	"/opt/nvidia",                 // GKE with Ubuntu
	"/",
}

// Search says where the driver root is.
type Search struct {
	// Dir is the driver root as this process sees it, "/" if empty.
	Dir string
	// Auto means that Dir is the node's root directory, and the driver root is searched for below it.
	Auto bool
}

func (s Search) dir() string { return filepath.Clean(cmp.Or(s.Dir, "/")) }

// Installation is a driver that was found. Its paths are as this process sees them.
type Installation struct {
	// Root is the driver root, and Library the path of [NVML] in it.
	Root, Library string
}

// Find returns the driver that is installed now. Of several it prefers the one whose version is
// that of the loaded kernel module. The error is [fs.ErrNotExist] if there is none.
func (s Search) Find() (Installation, error) {
	if !s.Auto {
		library, err := Library(s.dir())
		if err != nil {
			return Installation{}, err
		}
		return Installation{s.dir(), library}, nil
	}
	var found []Installation
	var unreadable []error
	for _, name := range roots {
		root, _, err := resolve(s.dir(), name)
		library := ""
		if err == nil {
			library, err = Library(root)
		}
		if err == nil {
			found = append(found, Installation{root, library})
		} else if !errors.Is(err, fs.ErrNotExist) {
			unreadable = append(unreadable, err) // It must not hide a driver in another root.
		}
	}
	switch {
	case len(found) > 0:
		return s.loaded(found), nil
	case len(unreadable) > 0:
		return Installation{}, errors.Join(unreadable...)
	}
	return Installation{}, fmt.Errorf("no %s in %s: %w", NVML, s, fs.ErrNotExist)
}

// loaded is the installation to which the loaded kernel module belongs, or else the first.
func (s Search) loaded(found []Installation) Installation {
	module, err := os.ReadFile(filepath.Join(s.dir(), "sys/module/nvidia/version"))
	if err != nil {
		return found[0]
	}
	i := slices.IndexFunc(found, func(i Installation) bool { return i.Version() == strings.TrimSpace(string(module)) })
	return found[max(i, 0)]
}

// String names the places that are searched, for a message.
func (s Search) String() string {
	if !s.Auto {
		return "the driver root " + s.dir()
	}
	places := "the driver roots " + strings.Join(roots, ", ")
	if s.dir() != "/" {
		places += " below " + s.dir()
	}
	return places
}

// Root is the driver root now, as this process sees it. While there is no driver it is Dir.
func (s Search) Root() string {
	if !s.Auto {
		return s.dir()
	}
	found, err := s.Find()
	if err != nil {
		return s.dir()
	}
	return found.Root
}

// OnHost translates a root that was found to the node's path, given the node's path of Dir.
func (s Search) OnHost(root, hostDir string) string {
	return filepath.Join(hostDir, strings.TrimPrefix(root, s.dir()))
}

// DevRoot is the directory whose dev has the device nodes of the driver in root. A driver
// container has its own. A root with only the driver's files, as on GKE, uses the node's, or this
// process's if the node's root directory is not visible.
func (s Search) DevRoot(root string) string {
	for _, dir := range []string{root, s.dir()} {
		if info, err := os.Stat(filepath.Join(dir, "dev")); err == nil && info.IsDir() {
			return dir
		}
	}
	return "/"
}

// DevRoots are the directories whose dev may have device nodes of other kernel modules: that of
// [Search.DevRoot], then the node's own where it is visible. A driver container's dev lacks what
// udev has created since it started.
func (s Search) DevRoots(root string) []string {
	if devRoot := s.DevRoot(root); devRoot != root || root == s.dir() {
		return []string{devRoot}
	}
	return []string{root, s.dir()}
}

// Version is the driver's version according to the name of the library's file, empty if the name
// has none.
func (i Installation) Version() string {
	file := i.Library
	if within, err := filepath.Rel(i.Root, file); err == nil && filepath.IsLocal(within) {
		if file, _, err = resolve(i.Root, within); err != nil {
			return ""
		}
	}
	if _, version, _ := strings.Cut(filepath.Base(file), ".so."); strings.Contains(version, ".") {
		return version
	}
	return ""
}
