package image

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
)

// architecture is what a Linux system with glibc calls its processors.
type architecture struct {
	// triplet begins the names of the C compiler's programs, and names the library folder.
	triplet string
	// loader is the dynamic loader that programs name.
	loader string
}

// architectures are those that images are made for, by their names in Go and in Debian.
var architectures = map[string]architecture{
	"amd64": {"x86_64-linux-gnu", "/lib64/ld-linux-x86-64.so.2"},
	"arm64": {"aarch64-linux-gnu", "/lib/ld-linux-aarch64.so.1"},
}

// cLibraryScript unpacks Debian's C library for the architecture $0 in the current folder.
// The package lists are the folder's own: this machine's, and what is installed on it, stay
// as they are.
const cLibraryScript = `
set -e
rm -rf apt debian libc6_*.deb
mkdir -p apt/cache
apt="apt-get -q -o APT::Architecture=$0 -o Dir::State=$PWD/apt -o Dir::Cache=$PWD/apt/cache -o Acquire::Languages=none"
$apt update
$apt download libc6
dpkg-deb -x libc6_*.deb debian`

// cLibrary downloads the C library for another architecture to dir, and returns the files
// that go into an image. The one that a cross compiler brings along is not for use: it
// gets no security updates.
func cLibrary(ctx context.Context, arch, dir string) ([]File, error) {
	cmd := exec.CommandContext(ctx, "sh", "-c", cLibraryScript, arch)
	cmd.Dir = dir
	if output, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("download the C library for %s, which needs Debian's apt-get: %w\n%s", arch, err, output)
	}
	system := architectures[arch]
	var files []File
	for _, folder := range []string{"lib", "usr/lib"} { // depends on Debian's release
		found, err := filepath.Glob(filepath.Join(dir, "debian", folder, system.triplet, "*.so.*"))
		if err != nil {
			return nil, err
		}
		for _, source := range found {
			path := filepath.Join("/lib", system.triplet, filepath.Base(source))
			if filepath.Base(source) == filepath.Base(system.loader) {
				path = system.loader
			}
			files = append(files, File{Path: path, Source: source})
		}
	}
	if !slices.ContainsFunc(files, func(f File) bool { return f.Path == system.loader }) {
		return nil, fmt.Errorf("the package libc6 for %s has no %s", arch, filepath.Base(system.loader))
	}
	return files, nil
}
