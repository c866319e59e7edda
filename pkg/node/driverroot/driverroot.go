// Package driverroot runs the programs of an NVIDIA driver installation from a
// container that sees the installation below a folder, its driver root.
//
// A driver root is either a whole system (the host's files, or those of a driver container), with
// the C library for which its programs were linked, or only the driver's own files. A program of a
// whole system runs with that system as its root folder, because libraries of two systems do not
// mix. Any other program runs among the files of this container, with the driver's libraries.
//
// The package does not know what the programs do.
package driverroot

import (
	"context"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	securejoin "github.com/cyphar/filepath-securejoin"

	"apportion.dev/apportion/pkg/gpu/driverfiles"
)

// searchPath is the PATH within a system.
const searchPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// waitDelay is how long a program that was killed may keep its output open through
// processes of its own.
const waitDelay = 2 * time.Second

// Program is a program of a driver installation, and how to run it.
type Program struct {
	// Path is the program within Root.
	Path string
	// Root is the folder that is the program's root folder, "/" if it runs among
	// this container's files.
	Root string
	// Env is the minimal environment that it needs.
	Env []string
}

// Find looks for a program in the usual directories of the driver root. The error is
// fs.ErrNotExist where there is none.
func Find(root, name string) (Program, error) {
	path, err := driverfiles.Program(root, name)
	if err != nil {
		return Program{}, err
	}
	return program(filepath.Clean(root), path)
}

// program says how to run the file that is at path, below root.
func program(root, path string) (Program, error) {
	loader, err := interpreter(path)
	if err != nil {
		return Program{}, fmt.Errorf("read the program %s: %w", path, err)
	}

	p := Program{Path: path, Root: "/"}
	if root != "/" && loader != "" {
		within, err := securejoin.SecureJoin(root, loader)
		if err != nil {
			return Program{}, fmt.Errorf("look for %s in the driver root %s: %w", loader, root, err)
		}
		if _, err := os.Stat(within); err == nil {
			p = Program{Path: strings.TrimPrefix(path, root), Root: root}
		}
	}
	p.Env = []string{"PATH=" + filepath.Dir(p.Path) + ":" + searchPath}

	// Even in a whole system, the loader may not know the driver's directory, such as /usr/local/nvidia/lib64.
	library, err := driverfiles.Library(root)
	if err == nil {
		p.Env = append(p.Env, "LD_LIBRARY_PATH="+filepath.Join("/", strings.TrimPrefix(filepath.Dir(library), p.Root)))
	} else if !errors.Is(err, fs.ErrNotExist) {
		return Program{}, err
	}
	return p, nil
}

// interpreter is the dynamic loader that an ELF program names; empty for a static
// program and for a script.
func interpreter(path string) (string, error) {
	f, err := elf.Open(path)
	var format *elf.FormatError
	if errors.As(err, &format) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	for _, p := range f.Progs {
		if p.Type != elf.PT_INTERP {
			continue
		}
		data, err := io.ReadAll(p.Open())
		return strings.TrimRight(string(data), "\x00"), err
	}
	return "", nil
}

// Command is the program with those arguments, in a process group of its own that
// is killed when ctx ends.
func (p Program) Command(ctx context.Context, args ...string) *exec.Cmd {
	cmd := Group(ctx, p.Path, args...)
	cmd.Env = p.Env
	cmd.Dir = "/"
	if p.Root != "/" {
		cmd.SysProcAttr.Chroot = p.Root
	}
	return cmd
}

// Group is a command in a process group of its own that is killed when ctx ends, along with all its
// processes.
func Group(ctx context.Context, path string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error {
		err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		if errors.Is(err, syscall.ESRCH) {
			return os.ErrProcessDone
		}
		return err
	}
	cmd.WaitDelay = waitDelay
	return cmd
}

// Brief shortens a program's output for use in an error: one line, and only the end if it is long.
func Brief(output []byte) string {
	const most = 500
	text := strings.Join(strings.Fields(string(output)), " ")
	if len(text) > most {
		text = "..." + strings.ToValidUTF8(text[len(text)-most:], "")
	}
	if text == "" {
		return "it said nothing"
	}
	return "it said: " + text
}
