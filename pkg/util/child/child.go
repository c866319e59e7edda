// Package child runs programs that must not outlive this one, with their output in a
// log file.
package child

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// grace is how long a program may take to end after a signal before it is killed.
const grace = 20 * time.Second

// Process is a program that was started.
type Process struct {
	command *exec.Cmd
	log     string
	ended   chan struct{}
	// err is how it ended; it is set before ended is closed.
	err error
}

// Start starts a program and adds its output to a log file. If this process is killed,
// the program is too.
func Start(command *exec.Cmd, log string) (*Process, error) {
	file, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	command.Stdout, command.Stderr = file, file
	// In its own process group, the program gets no Ctrl-C, so its parent can still have it clean up.
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL, Setpgid: true}
	p := &Process{command: command, log: log, ended: make(chan struct{})}
	started := make(chan error)
	go p.run(started)
	if err := errors.Join(<-started, file.Close()); err != nil {
		return nil, fmt.Errorf("start %s: %w", p.name(), err)
	}
	return p, nil
}

// run starts the program and waits for its end. The kernel kills it when the thread that
// started it ends, so that thread is kept.
func (p *Process) run(started chan<- error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	defer close(p.ended)
	p.err = p.command.Start()
	started <- p.err
	if p.err == nil {
		p.err = p.command.Wait()
	}
}

func (p *Process) name() string { return filepath.Base(p.command.Path) }

// PID is the process's id.
func (p *Process) PID() int { return p.command.Process.Pid }

// Ended is closed when the program has ended.
func (p *Process) Ended() <-chan struct{} { return p.ended }

// Failure says how the program ended, and how its log does.
func (p *Process) Failure() error {
	return fmt.Errorf("%s ended: %s%s", p.name(), p.command.ProcessState, Tail(p.log, 5))
}

// Stop sends the program a signal and waits for its end. Unless the signal is os.Kill,
// it is an error if the program has failed or had to be killed. It may be called again.
func (p *Process) Stop(signal os.Signal) error {
	if err := p.command.Process.Signal(signal); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop %s: %w", p.name(), err)
	}
	killer := time.AfterFunc(grace, func() { _ = p.command.Process.Kill() })
	defer killer.Stop()
	<-p.ended
	if p.err != nil && signal != os.Kill {
		return p.Failure()
	}
	return nil
}

// Tail returns the last lines of a log as a part of an error message, or nothing if there
// is no log.
func Tail(path string, lines int) string {
	data, err := os.ReadFile(path)
	if err != nil || len(data) == 0 {
		return ""
	}
	all := strings.Split(strings.TrimSpace(string(data)), "\n")
	return fmt.Sprintf("; the end of %s:\n  %s", path, strings.Join(all[max(0, len(all)-lines):], "\n  "))
}

// Environment returns the few variables of this process that a program needs to start. Apportion's
// programs read their flags from the environment, so any other variable could reconfigure them.
func Environment() []string {
	kept := []string{}
	for _, name := range []string{"PATH", "NIX_LD", "NIX_LD_LIBRARY_PATH"} {
		if value, set := os.LookupEnv(name); set {
			kept = append(kept, name+"="+value)
		}
	}
	return kept
}
