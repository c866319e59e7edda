//go:build linux

package onhost

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

func TestACommandRunsInTheOtherNamespacesAndThisProcessStays(t *testing.T) {
	host := exec.Command("cat")
	host.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWCGROUP}
	input, err := host.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := host.Start(); err != nil {
		t.Skipf("namespaces cannot be created: %v", err)
	}
	defer func() {
		if err := input.Close(); err != nil {
			t.Error(err)
		}
		if err := host.Wait(); err != nil {
			t.Error(err)
		}
	}()
	theirs, own := fmt.Sprintf("/proc/%d/ns", host.Process.Pid), names(t, "/proc/self/ns")
	for range 20 {
		var out bytes.Buffer
		cmd := exec.Command("readlink", "/proc/self/ns/mnt", "/proc/self/ns/cgroup")
		cmd.Stdout = &out
		if err := runIn(theirs, cmd); err != nil || out.String() != names(t, theirs) {
			t.Fatalf("the command ran in %q, %v; want %q", &out, err, names(t, theirs))
		}
		if now := names(t, "/proc/self/ns"); now != own {
			t.Fatalf("this process moved from %q to %q", own, now)
		}
	}
}

func names(t *testing.T, namespaces string) (lines string) {
	t.Helper()
	for _, kind := range []string{"mnt", "cgroup"} {
		name, err := os.Readlink(namespaces + "/" + kind)
		if err != nil {
			t.Fatal(err)
		}
		lines += name + "\n"
	}
	return lines
}

func TestACommandDoesNotRunWhereTheHostCannotBeEntered(t *testing.T) {
	cmd := exec.Command("true")
	if err := runIn(t.TempDir(), cmd); err == nil || !strings.Contains(err.Error(), "privileged") || cmd.Process != nil {
		t.Errorf("error is %v, process %v", err, cmd.Process)
	}
}
