package try

import (
	"bufio"
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"apportion.dev/apportion/pkg/fake/fakegpu"
)

// publicDir is a directory that all users can write to, with a path that is short enough for sockets.
func publicDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "t")
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	must(t, os.Chmod(dir, 0o777))
	return dir
}

func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if output, err := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, output)
	}
}

// machine is somebody's computer with fake GPUs.
type machine struct {
	*fakegpu.Machine
	// tools comes first in the PATH.
	programs, home, temporary, tools string
	// onLine is called for each line of output.
	onLine func(line string)
}

func newMachine(t *testing.T, programs string, gpus ...string) *machine {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("the tests create device nodes and switch users, which needs root")
	}

	hardware, err := fakegpu.Create(publicDir(t), fakegpu.Spec{Node: "home", GPUs: gpus, Library: filepath.Join(programs, "libnvidia-ml.so")})
	must(t, err)
	return &machine{Machine: hardware, programs: programs, home: publicDir(t), temporary: publicDir(t), tools: publicDir(t), onLine: func(string) {}}
}

// command is "apportion-try --real" as a user other than root runs it.
func (m *machine) command(t *testing.T, flags ...string) *exec.Cmd {
	t.Helper()
	shell(t, `chown -R 65534:65534 "$1"`, m.Dir())
	return m.commandBehind(t, []string{"setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"}, flags...)
}

// partitionCommand runs as root after a script, and does not see the kubelets of other tests.
func (m *machine) partitionCommand(t *testing.T, script string) *exec.Cmd {
	t.Helper()
	return m.commandBehind(t, []string{"unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-c", script + "\n" + `exec "$@"`, "sh"}, "--partition")
}

func (m *machine) commandBehind(t *testing.T, wrapper []string, flags ...string) *exec.Cmd {
	argv := slices.Concat(wrapper, []string{filepath.Join(m.programs, "apportion-try"), "--real", "--driver-root", m.DriverRoot()}, flags)
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	cmd.Dir = m.home
	cmd.Env = []string{"PATH=" + m.tools + ":/usr/bin:/bin", "HOME=" + m.home, "TMPDIR=" + m.temporary}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// wrapRuntimes puts a script in the place of runc and crun. Its fourth argument is the bundle.
func (m *machine) wrapRuntimes(t *testing.T, script string) {
	t.Helper()
	runc, err := exec.LookPath("runc")
	must(t, err)
	for _, name := range []string{"runc", "crun"} {
		must(t, os.WriteFile(filepath.Join(m.tools, name), []byte("#!/bin/sh\nRUNC="+runc+"\n"+script), 0o755))
	}
}

// run returns the output, with each row on one line. The machine must be afterwards as it was before.
func (m *machine) run(t *testing.T, cmd *exec.Cmd, wantStatus int) []byte {
	t.Helper()
	before, err := m.Summary()
	must(t, err)
	output := m.output(t, cmd, wantStatus)

	after, err := m.Summary()
	must(t, err)
	if diff := cmp.Diff(before.GPUs, after.GPUs); diff != "" {
		t.Errorf("the GPUs have changed (-before +after):\n%s\n%s", diff, output)
	}
	return output
}

func (m *machine) output(t *testing.T, cmd *exec.Cmd, wantStatus int) []byte {
	t.Helper()
	pipe, err := cmd.StdoutPipe()
	must(t, err)
	cmd.Stderr = cmd.Stdout
	must(t, cmd.Start())
	var output bytes.Buffer
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		output.WriteString(lines.Text() + "\n")
		m.onLine(lines.Text())
	}
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != wantStatus {
		t.Errorf("it ended with %v, want the status %d:\n%s", err, wantStatus, &output)
	}

	wantNothingLeft(t, m.temporary)
	files, err := os.ReadDir(m.home)
	must(t, err)
	for _, file := range files {
		if !strings.HasPrefix(file.Name(), "apportion-report-") {
			t.Errorf("%s is left in the home directory", file.Name())
		}
	}
	return regexp.MustCompile(`\n? +`).ReplaceAll(output.Bytes(), []byte(" "))
}

func (m *machine) report(t *testing.T) []byte {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(m.home, "apportion-report-*.txt"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got the reports %q and %v, want one", files, err)
	}
	report, err := os.ReadFile(files[0])
	must(t, err)
	return report
}
