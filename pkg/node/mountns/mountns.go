// Package mountns runs a program of the NVIDIA driver in a mount namespace of its own, with our files
// in the places where it expects them. Go cannot mount between fork and exec, so the caller's own
// program is started first, and calls [Enter].
package mountns

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"runtime"
	"slices"
	"syscall"

	securejoin "github.com/cyphar/filepath-securejoin"
	"golang.org/x/sys/unix"
)

// Spec says what runs, and among which files.
type Spec struct {
	// Root is the directory that becomes the root directory, or "/".
	Root string `json:"root"`
	// Scratch are directories that are replaced by empty ones, because Root may be read-only and may
	// lack the targets of Binds.
	Scratch []string `json:"scratch"`
	Binds   []Bind   `json:"binds"`
	// Keep are entries of those directories that stay, if Root has them.
	Keep []string `json:"keep,omitempty"`
	// Argv is the program, by its path within Root, and its arguments.
	Argv []string `json:"argv"`
}

// Bind mounts a file or directory of the caller at a path within the root.
type Bind struct {
	Source string `json:"source"`
	Target string `json:"target"`
}

// Apply completes a command that passes its last argument to [Enter], and has a SysProcAttr.
func (s Spec) Apply(cmd *exec.Cmd) error {
	description, err := json.Marshal(s)
	cmd.Args, cmd.SysProcAttr.Cloneflags = append(cmd.Args, string(description)), syscall.CLONE_NEWNS
	return err
}

// Only a process's first thread has the signal for its parent's death, and exec keeps only the thread
// that calls it. Locking in init is the one way to keep the main goroutine on the first thread.
func init() { runtime.LockOSThread() }

// Enter turns this process, which must be alone in its mount namespace, into the program of a [Spec].
// The main goroutine must call it. It returns only if that fails.
func Enter(description string) error {
	var s Spec
	if err := json.Unmarshal([]byte(description), &s); err != nil {
		return fmt.Errorf("what to run: %w", err)
	}
	if len(s.Argv) == 0 {
		return errors.New("what to run: no program")
	}
	if err := s.mount(); err != nil {
		return err
	}
	if s.Root != "/" {
		if err := unix.Chroot(s.Root); err != nil {
			return fmt.Errorf("change the root directory to %s: %w", s.Root, err)
		}
	}
	if err := os.Chdir("/"); err != nil {
		return err
	}
	return fmt.Errorf("run %s: %w", s.Argv[0], unix.Exec(s.Argv[0], s.Argv, os.Environ()))
}

func (s Spec) mount() (err error) {
	// Unmounts on the host must reach this process, but its mounts must not reach the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("keep mounts from the host: %w", err)
	}
	for _, kept := range s.Keep {
		source, err := securejoin.SecureJoin(s.Root, kept)
		if err != nil {
			return err
		}
		if _, err := os.Stat(source); !errors.Is(err, fs.ErrNotExist) {
			s.Binds = append(s.Binds, Bind{Source: source, Target: kept})
		}
	}
	// The sources are opened first, because the mounts may hide them.
	sources := make([]int, len(s.Binds))
	for i, b := range s.Binds {
		if sources[i], err = unix.Open(b.Source, unix.O_PATH|unix.O_CLOEXEC, 0); err != nil {
			return fmt.Errorf("open %s: %w", b.Source, err)
		}
	}
	for _, dir := range s.Scratch {
		target, err := securejoin.SecureJoin(s.Root, dir)
		if err == nil {
			err = unix.Mount("tmpfs", target, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0755,size=1m")
		}
		if err != nil {
			return fmt.Errorf("mount a directory at %s: %w", target, err)
		}
	}
	for i, b := range s.Binds {
		target, err := securejoin.SecureJoin(s.Root, b.Target)
		if err == nil {
			_, err = os.Stat(target)
		}
		if errors.Is(err, fs.ErrNotExist) && slices.Contains(s.Scratch, path.Dir(b.Target)) {
			err = createLike(sources[i], target)
		}
		if err == nil {
			err = unix.Mount(fmt.Sprintf("/proc/self/fd/%d", sources[i]), target, "", unix.MS_BIND, "")
		}
		if err != nil {
			return fmt.Errorf("mount %s at %s: %w", b.Source, target, err)
		}
	}
	return nil
}

// createLike creates a mount point for an open file or directory.
func createLike(source int, target string) error {
	var stat unix.Stat_t
	if err := unix.Fstat(source, &stat); err != nil {
		return err
	}
	if stat.Mode&unix.S_IFMT == unix.S_IFDIR {
		return os.Mkdir(target, 0o755)
	}
	return os.WriteFile(target, nil, 0o644)
}
