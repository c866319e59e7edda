package mps

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// memorySuffix makes the name of a GPU's shared memory from that of its folder. The two lie side by
	// side, and containers that run have both paths.
	memorySuffix = ".memory"
	// serverFiles are the only ones of its server's shared memory that a client opens.
	serverFiles = "cuda.shm."
	shmMode     = 0o777 | fs.ModeSticky
)

var errNoPropagation = errors.New("the host does not see it: mount the MPS directory into this container with mountPropagation Bidirectional")

func (f folder) memory() string { return f.path + memorySuffix }
func (f folder) claims() string { return filepath.Join(f.memory(), "claims") }

// shmOf is the /dev/shm of a claim.
func (f folder) shmOf(claim types.UID) string { return filepath.Join(f.claims(), string(claim)) }

// server is the server's /dev/shm by a path on the same mount as the claims', which a hard link needs.
func (f folder) server() string {
	if f.shm == 0 {
		return f.sub(shmFolder)
	}
	return filepath.Join(f.memory(), "server")
}

// mountMemory mounts the tmpfs, once: containers keep it from one daemon to the next. The folder shm
// shows only the server's part of it, so a container that has that folder sees no claim's files.
func (f folder) mountMemory() error {
	if f.shm == 0 {
		return nil
	}
	if err := mountShared(f.memory(), f.shm); err != nil {
		return fmt.Errorf("mount shared memory for MPS at %s: %w", f.memory(), err)
	}
	if err := makeDir(f.server(), shmMode); err != nil {
		return err
	}

	shm := f.sub(shmFolder)
	if isSameFile(f.server(), shm) {
		return nil
	}
	// Containers that run with an earlier mount keep it until they restart.
	if err := unmount(shm); err != nil {
		return err
	}
	if err := unix.Mount(f.server(), shm, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount shared memory for MPS at %s: %w", shm, err)
	}
	return nil
}

// mountShared mounts a tmpfs unless there is one. The host must see it, because containers get it from there.
func mountShared(dir string, bytes int64) error {
	if mounted, err := mountinfo.Mounted(dir); err != nil || mounted {
		return err
	}
	if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, fmt.Sprintf("mode=700,size=%d", bytes)); err != nil {
		return err
	}

	infos, err := mountinfo.GetMounts(mountinfo.SingleEntryFilter(dir))
	if err == nil && (len(infos) != 1 || !strings.Contains(infos[0].Optional, "shared:")) {
		err = errNoPropagation
	}
	if err != nil {
		return errors.Join(err, unix.Unmount(dir, unix.MNT_DETACH))
	}
	return nil
}

// unmount detaches all mounts at a directory, which need not exist.
func unmount(dir string) error {
	for {
		mounted, err := mountinfo.Mounted(dir)
		if errors.Is(err, fs.ErrNotExist) || (err == nil && !mounted) {
			return nil
		}
		if err == nil {
			err = unix.Unmount(dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		}
		if err != nil {
			return fmt.Errorf("unmount shared memory of MPS at %s: %w", dir, err)
		}
	}
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Lstat(a)
	second, secondErr := os.Lstat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// addClaim gives a claim its /dev/shm. If a server starts meanwhile, either this call or
// [folder.linkServerFiles] sees both the directory and the file, because each looks after it has written.
func (f folder) addClaim(claim types.UID) error {
	if err := makeDir(f.shmOf(claim), shmMode); err != nil {
		return err
	}
	return f.linkInto(f.shmOf(claim))
}

// keepOnly leaves exactly these claims with a /dev/shm. Others may have ended while no supervisor ran.
func (f folder) keepOnly(claims map[types.UID]bool) error {
	entries, err := os.ReadDir(f.claims())
	for _, entry := range entries {
		if claim := types.UID(entry.Name()); !claims[claim] {
			err = errors.Join(err, os.RemoveAll(f.shmOf(claim)))
		}
	}
	for claim := range claims {
		err = errors.Join(err, f.addClaim(claim))
	}
	return err
}

// linkServerFiles shows the server's files to all claims.
func (f folder) linkServerFiles() error {
	entries, err := os.ReadDir(f.claims())
	for _, entry := range entries {
		err = errors.Join(err, f.linkInto(f.shmOf(types.UID(entry.Name()))))
	}
	return err
}

// linkInto follows no symbolic link in dir, which a pod can write.
func (f folder) linkInto(dir string) error {
	entries, err := os.ReadDir(f.server())
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !strings.HasPrefix(entry.Name(), serverFiles) {
			continue
		}

		file := filepath.Join(f.server(), entry.Name())
		link := filepath.Join(dir, entry.Name())
		linkErr := os.Link(file, link)
		if errors.Is(linkErr, fs.ErrExist) && !isSameFile(file, link) {
			// An earlier server had a file of this name.
			linkErr = errors.Join(os.Remove(link), os.Link(file, link))
		}
		// The claim or the server may have ended meanwhile.
		if !errors.Is(linkErr, fs.ErrExist) && !errors.Is(linkErr, fs.ErrNotExist) {
			err = errors.Join(err, linkErr)
		}
	}
	return err
}
