package image

import (
	"context"
	"path/filepath"
	"runtime"
	"slices"
)

// WriteRoot writes the root directory of the image that [BuildDriver] makes for this machine, with
// the given files in place of its programs, as a tar file in dir, and returns that file's path.
func WriteRoot(ctx context.Context, dir string, programs []File) (tarPath string, err error) {
	system, err := downloadSystem(ctx, runtime.GOARCH, filepath.Join(dir, "debian"))
	if err != nil {
		return "", err
	}
	entries, err := contents(driverSpec(Options{}, slices.Concat(system.files, programs)))
	if err != nil {
		return "", err
	}
	tarPath = filepath.Join(dir, "root.tar")
	return tarPath, writeLayer(entries, tarPath)
}
