package fakeroot

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"
)

// oldVersions is how many replaced files are kept. That is more than the partitions of eight GPUs,
// and a container needs its file's name only for the moment in which it is mounted.
const oldVersions = 64

// replace puts the file temp in the place of another, which is moved instead of deleted. runc
// refuses to start a container if a file is deleted while runc mounts it.
func (r Root) replace(temp, full string) error {
	err := unix.Renameat2(unix.AT_FDCWD, temp, unix.AT_FDCWD, full, unix.RENAME_EXCHANGE)
	// There is no old file, or the file system cannot exchange files.
	if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		return os.Rename(temp, full)
	}
	if err != nil {
		return fmt.Errorf("exchange it with the old file: %w", err)
	}
	return keep(temp, filepath.Join(r.Dir, ".replaced"))
}

// keep moves a file into a folder of numbered files, and removes the oldest if there are too many.
func keep(file, folder string) error {
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return err
	}
	kept, err := os.ReadDir(folder)
	if err != nil {
		return err
	}

	// The names have the same length, so ReadDir returns the newest last.
	last := 0
	if len(kept) > 0 {
		if last, err = strconv.Atoi(kept[len(kept)-1].Name()); err != nil {
			return fmt.Errorf("a foreign file is in %s: %w", folder, err)
		}
	}
	if len(kept) >= oldVersions {
		if err := os.Remove(filepath.Join(folder, kept[0].Name())); err != nil {
			return err
		}
	}
	return os.Rename(file, filepath.Join(folder, fmt.Sprintf("%012d", last+1)))
}
