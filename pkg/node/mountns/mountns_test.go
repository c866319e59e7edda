package mountns

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// mayNotMount is the exit status where AppArmor refuses mounts in a user namespace, as on Ubuntu 24.04.
const mayNotMount = 3

// TestMain makes the test binary the program that enters a namespace.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "enter" {
		leaveFirstThread()
		err := Enter(os.Args[2])
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, fs.ErrPermission) {
			os.Exit(mayNotMount)
		}
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// leaveFirstThread makes Go's scheduler do what it may do to any program: it moves the caller to
// another thread if it can, because other goroutines take the threads that they run on.
func leaveFirstThread() {
	for i := 0; i < 100 && unix.Gettid() == os.Getpid(); i++ {
		locked := make(chan struct{})
		go func() {
			runtime.LockOSThread()
			close(locked)
			select {}
		}()
		<-locked
	}
}

// MPS daemons outlived a killed apportion-mps, and their GPU could not be partitioned.
func TestTheProgramEndsWithTheThreadThatStartedIt(t *testing.T) {
	output, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := output.Close(); err != nil {
			t.Error(err)
		}
	})

	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "enter")
	cmd.Stdout = writer
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig:   syscall.SIGKILL,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}},
	}
	if err := (Spec{Root: "/", Argv: []string{"/bin/sh", "-c", "echo running; exec sleep 60"}}).Apply(cmd); err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER

	started := make(chan error)
	go func() {
		runtime.LockOSThread() // The thread ends with this goroutine.
		err := errors.Join(cmd.Start(), writer.Close())
		if err == nil {
			_, err = bufio.NewReader(output).ReadString('\n')
		}
		if errors.Is(err, io.EOF) && cmd.Wait() != nil && cmd.ProcessState.ExitCode() == mayNotMount {
			err = fs.ErrPermission
		}
		started <- err
	}()
	if err := <-started; errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOSPC) {
		t.Skipf("no user namespaces here: %v", err)
	} else if err != nil {
		t.Fatal(err)
	}

	if err := output.SetReadDeadline(time.Now().Add(20 * time.Second)); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(output); err != nil {
		t.Fatalf("the program still runs: %v", err)
	}
	if err := cmd.Wait(); err == nil {
		t.Error("the program was not killed")
	}
}
