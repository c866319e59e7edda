package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// namespaces are what a simulated machine has of its own.
const namespaces = unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWUTS

// machine is a simulated machine: a set of namespaces that one process holds,
// the first of its process namespace. When the holder ends, the kernel ends all
// other processes of the machine and drops its mounts and network interfaces.
type machine struct {
	name   string
	holder process
	// environment of the programs on the machine.
	environment []string
	namespaces  int
	// group is the path of the control group of a machine without a PID namespace. Its programs do not end
	// with the holder, and are found there.
	group []string
}

func newMachine(dir, binDir, name string) machine {
	return machine{
		name:       name,
		holder:     process{name: name + ".machine", dir: dir},
		namespaces: namespaces,
		// A clean environment: the caller's proxy must not come between the parts of
		// the cluster.
		environment: []string{
			"GOGC=400", // Memory is less scarce than processors where several clusters run.
			"PATH=" + binDir + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:" + filepath.Join(binDir, fallbackDir),
			"HOME=/root",
			"LANG=C.UTF-8",
		},
	}
}

// boot starts the machine with nothing on it but a mount table that no longer
// reaches the host's. program is the holder, which must reap orphans.
func (m machine) boot(program string) error {
	// The arguments are for the reader of a process list, and for holders.
	cmd, err := m.command(m.holder, program, m.name, m.holder.dir)
	if err != nil {
		return err
	}
	defer cmd.Stdout.(*os.File).Close()
	cmd.SysProcAttr.Cloneflags = uintptr(m.namespaces)
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start the machine %s: %w (a kernel with namespaces, and root, are needed)", m.name, err)
	}
	go func() { _ = cmd.Wait() }() // ends with the machine, which stop waits for
	if err := m.holder.record(cmd.Process.Pid); err != nil {
		return err
	}
	if err := m.inside(m.detach); err != nil || m.namespaces&unix.CLONE_NEWPID == 0 {
		return err
	}
	// A program does it, because a new /proc shows the process namespace of its mounter.
	_, err = m.run(context.Background(), nil, "mount", "-n", "-t", "proc", "-o", "nosuid,nodev,noexec", "proc", "/proc")
	return err
}

// detach makes the machine's mounts its own: mounts made on it reach its containers but
// not the host. What the host unmounts is unmounted here too, so that the machine keeps
// no device of the host busy.
func (m machine) detach() error {
	for _, propagation := range []uintptr{unix.MS_SLAVE, unix.MS_SHARED} {
		if err := unix.Mount("", "/", "", unix.MS_REC|propagation, ""); err != nil {
			return fmt.Errorf("detach the mounts of %s from the host's: %w", m.name, err)
		}
	}
	return unix.Sethostname([]byte(m.name))
}

// inside runs f in the machine's namespaces: files, sockets and new processes of f are
// the machine's. f must not start goroutines that use them.
func (m machine) inside(f func() error) error {
	pid := m.holder.pid()
	if pid == 0 {
		return fmt.Errorf("machine %s does not run", m.name)
	}
	handle, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("enter machine %s: %w", m.name, err)
	}
	defer unix.Close(handle)

	result := make(chan error, 1)
	go onSpareThread(func() {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			result <- fmt.Errorf("enter machine %s: %w", m.name, err)
			return
		}
		if err := unix.Setns(handle, m.namespaces); err != nil {
			result <- fmt.Errorf("enter machine %s: %w", m.name, err)
			return
		}
		result <- f()
	})
	return <-result
}

// onSpareThread runs f on a thread that nothing else uses later: it ends with the
// calling goroutine, which must do nothing more. The program's first thread is spared,
// because it does not end, and /proc/self is its view.
func onSpareThread(f func()) {
	runtime.LockOSThread()
	if unix.Gettid() != unix.Getpid() {
		f()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		onSpareThread(f)
	}()
	<-done
	runtime.UnlockOSThread()
}

// launcher starts a program in the background and ends when its input is closed. The
// program's parent is then the machine's first process, which reaps it: a machine does
// not end before that, and the host's first process may be slow to do it, or never do.
const launcher = `"$@" >&3 2>&3 3>&- & echo; read _`

// launch starts a long-lived program on the machine.
func (m machine) launch(p process, argv ...string) error {
	cmd, err := m.command(p, append([]string{"/bin/sh", "-c", launcher, "sh"}, argv...)...)
	if err != nil {
		return err
	}
	log := cmd.Stdout.(*os.File)
	defer log.Close()
	cmd.ExtraFiles, cmd.Stdout, cmd.Stderr = []*os.File{log}, nil, nil
	done, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	started, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := m.inside(cmd.Start); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	_, err = started.Read(make([]byte, 1))
	if err == nil {
		err = p.recordChildOf(cmd.Process.Pid)
	}
	if err == nil && m.group != nil {
		// Neither containerd nor the kubelet starts a lasting process before it gets a request.
		err = joinGroup(p.pid(), m.group...)
	}
	_ = done.Close()
	_ = cmd.Wait() // The launcher's status says nothing about the program.
	return err
}

// command prepares a program on the machine whose output goes to the log of p.
func (m machine) command(p process, argv ...string) (*exec.Cmd, error) {
	if p.pid() != 0 {
		return nil, fmt.Errorf("start %s: it runs already", p.name)
	}
	log, err := p.openLog()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Dir = m.environment, "/"
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return cmd, nil
}

// run runs a program on the machine to its end and returns what it printed. An
// error holds what it printed on stderr.
func (m machine) run(ctx context.Context, input *os.File, argv ...string) ([]byte, error) {
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, "/usr/bin/env", argv...) // env finds the program on the machine, not here
	cmd.Env, cmd.Dir = m.environment, "/"
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if input != nil {
		cmd.Stdin = input
	}
	if err := m.inside(cmd.Start); err != nil {
		return nil, fmt.Errorf("run %s on %s: %w", strings.Join(argv, " "), m.name, err)
	}
	if err := cmd.Wait(); err != nil {
		return stdout.Bytes(), fmt.Errorf("run %s on %s: %w: %s", strings.Join(argv, " "), m.name, err, strings.TrimSpace(stderr.String()))
	}
	return stdout.Bytes(), nil
}
