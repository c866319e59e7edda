package vfio

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"apportion.dev/apportion/pkg/util/atomicfile"
)

// Writer writes a value to a file of sysfs, and keeps the lock file open for as long as that takes.
type Writer func(lock *os.File, path, value string) error

// InChild has a command write, which gets the path and the value as its last arguments. Not even
// SIGKILL ends an unbind that waits, so a child keeps the lock if this process is replaced.
func InChild(command []string) Writer {
	return func(lock *os.File, path, value string) error {
		cmd := exec.Command(command[0], append(command[1:len(command):len(command)], path, value)...)
		cmd.ExtraFiles = []*os.File{lock}
		if output, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s (%w)", bytes.TrimSpace(output), err)
		}
		return nil
	}
}

// ErrHangs means that a write has not returned. Until it has, the GPU's files in sysfs are left
// alone, as even reading some of them would wait too.
var ErrHangs = errors.New("the kernel waits for a process that has the GPU open; stop that process, or restart the node")

// session is a Machine with the lock of one GPU.
type session struct {
	Machine
	lock *os.File
	// hangs is true once the lock has been left to a write that has not returned.
	hangs bool
}

func (m Machine) open(gpu string) (*session, error) {
	lock, err := os.OpenFile(filepath.Join(m.Locks, "vfio-"+gpu), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.Flock(lock, syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("an earlier change of the driver of %s has not ended: %w", gpu, ErrHangs), lock.Close())
	} else if err != nil {
		return nil, errors.Join(fmt.Errorf("lock %s: %w", lock.Name(), err), lock.Close())
	}
	return &session{Machine: m, lock: lock}, nil
}

func (s *session) close() {
	if !s.hangs {
		// A child that another goroutine is just starting has a copy of the file, which must not keep it.
		_ = atomicfile.Flock(s.lock, syscall.LOCK_UN)
		_ = s.lock.Close() // It was only opened to be locked.
	}
}

// write returns when the kernel has done what the value asks for, or ctx ends.
func (s *session) write(ctx context.Context, path, value string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var written, err error
	done := make(chan struct{})
	go func() { written = s.Write(s.lock, path, value); close(done) }()
	select {
	case <-done:
		err = written
	case <-ctx.Done():
		s.hangs, err = true, ErrHangs
		// A late result does not matter: the next session reads the bindings anew.
		go func() { <-done; _ = s.lock.Close() }()
	}
	if err != nil {
		return fmt.Errorf("write %q to %s: %w", value, path, err)
	}
	return nil
}
