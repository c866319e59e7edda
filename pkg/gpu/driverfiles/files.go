package driverfiles

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
)

// NVML is the name under which the driver installs its management library.
const NVML = "libnvidia-ml.so.1"

var triplet = map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH] + "-linux-gnu"

// systemLibraryDirs are those that nvidia-container-toolkit searches (pkg/lookup). They hold only
// 64-bit libraries, and a driver may be spread over several of them.
var systemLibraryDirs = []string{
	"usr/lib64", "usr/lib/" + triplet, "usr/lib/" + triplet + "/nvidia/current",
	"lib/" + triplet, "lib/" + triplet + "/nvidia/current", "lib64",
}

// libraryDirs are where distributions and driver containers put NVML.
var libraryDirs = slices.Concat(systemLibraryDirs, []string{
	"usr/lib",
	"lib",
	"usr/local/nvidia/lib64",
	"usr/local/lib",
	"opt/nvidia/lib64",
	"home/kubernetes/bin/nvidia/lib64",
	"usr/lib/wsl/lib",
	"usr/lib/nvidia/tesla",    // Bottlerocket
	"usr/local/glibc/usr/lib", // Talos up to 1.12
	"run/opengl-driver/lib",   // NixOS
	"usr/lib64-nvidia",        // Google Colab
})

// programDirs are where distributions and driver containers put the driver's programs.
var programDirs = []string{
	"usr/bin",
	"bin",
	"usr/local/nvidia/bin",
	"usr/local/bin",
	"opt/bin",
	"opt/nvidia/bin",
	"home/kubernetes/bin/nvidia/bin",
	"usr/lib/wsl/lib",
	"run/current-system/sw/bin",
	"usr/libexec/nvidia/tesla/bin", // Bottlerocket
	"usr/sbin",
	"sbin",
	"usr/local/sbin",
}

// resolve returns the path, without links, of a file that exists below root.
func resolve(root, name string) (string, fs.FileInfo, error) {
	path, err := securejoin.SecureJoin(root, name)
	if err != nil {
		return "", nil, err
	}
	info, err := os.Stat(path)
	if errors.Is(err, syscall.ENOTDIR) {
		err = fs.ErrNotExist
	}
	return path, info, err
}

// isInstalled is false for the directory or the empty file that a volume mount of a missing path leaves.
func isInstalled(file fs.FileInfo) bool { return file.Mode().IsRegular() && file.Size() > 0 }

// Library returns the path of [NVML] in a driver root: in one of the usual directories, or else
// where the root's ld.so.cache says. A link that this process can follow stays in the path. The
// error is [fs.ErrNotExist] if there is none, and says where it looked.
func Library(root string) (string, error) {
	path, err := libraryIn(root, libraryDirs)
	if errors.Is(err, fs.ErrNotExist) {
		path, err = libraryIn(root, cachedDirs(root, func(name string) bool { return name == NVML }))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%s is neither in the ld.so.cache of the driver root %s nor in its usual library directories (%s): %w",
			NVML, root, strings.Join(libraryDirs, ", "), err)
	case err != nil:
		return "", fmt.Errorf("NVML library in driver root %s: %w", root, err)
	}
	return path, nil
}

func libraryIn(root string, dirs []string) (string, error) {
	for _, dir := range dirs {
		resolved, file, err := resolve(root, filepath.Join(dir, NVML))
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !isInstalled(file)) {
			continue
		}
		if err != nil {
			return "", err
		}
		path := filepath.Join(root, dir, NVML)
		if direct, err := os.Stat(path); err == nil && os.SameFile(direct, file) {
			return path, nil
		}
		return resolved, nil
	}
	return "", fs.ErrNotExist
}

// LibraryDirs returns the directories, without links, that may hold libraries of the driver in a
// root. The first is that of [Library]. There are none if that fails.
func LibraryDirs(root string) []string {
	library, err := Library(root)
	if err != nil {
		return nil
	}
	file, _, err := resolve(root, strings.TrimPrefix(library, filepath.Clean(root)))
	if err != nil {
		return nil
	}
	dirs := []string{filepath.Dir(file)}
	cached := cachedDirs(root, func(name string) bool {
		return strings.HasPrefix(name, "libnvidia-") || name == "libcuda.so.1"
	})
	for _, name := range slices.Concat(systemLibraryDirs, cached) {
		if dir, _, err := resolve(root, name); err == nil && !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// File returns the path, without links, of a file in a driver root. The error is [fs.ErrNotExist]
// if there is none.
func File(root, name string) (string, error) {
	path, _, err := resolve(root, name)
	if err != nil {
		return "", fmt.Errorf("look for %s in the driver root %s: %w", name, root, err)
	}
	return path, nil
}

// Program returns the path, without links, of a program in a driver root. The error is
// [fs.ErrNotExist] if there is none, and says where it looked.
func Program(root, name string) (string, error) {
	for _, dir := range programDirs {
		path, info, err := resolve(root, filepath.Join(dir, name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return "", fmt.Errorf("look for %s in the driver root %s: %w", name, root, err)
		case isInstalled(info):
			return path, nil
		}
	}
	return "", fmt.Errorf("no %s in the usual directories of the driver root %s (%s): %w",
		name, root, strings.Join(programDirs, ", "), fs.ErrNotExist)
}
