package nvidia

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"apportion.dev/apportion/build/image"
	"apportion.dev/apportion/e2e/cluster"
)

// suite is a release of Debian. Each has one NVIDIA driver.
type suite struct {
	name string
	// optional says that Debian empties the suite now and then.
	optional bool
	// variant tells a suite whose driver is changed from the original one.
	variant string
}

func (s suite) String() string { return s.name + s.variant }

var (
	bookworm = suite{name: "bookworm"}
	trixie   = suite{name: "trixie"}
	suites   = []suite{bookworm, trixie, {name: "experimental", optional: true}}
	// NVIDIA supports the libcuda of CUDA 13 over the kernel module of driver 535.
	withCUDA13 = suite{name: "bookworm", variant: "-cuda13"}
)

// A test learns from these variables that it runs in its namespaces, and with what.
const (
	suiteVariable    = "APPORTION_TEST_SUITE"
	rootVariable     = "APPORTION_TEST_ROOT"
	programsVariable = "APPORTION_TEST_PROGRAMS"
)

// otherProgramsVariable may name a directory with programs to test in place of this checkout's,
// such as those of an earlier commit.
const otherProgramsVariable = "E2E_PROGRAMS"

// parallelTests is the default of -parallel. The tests over the double mostly wait for timers.
const parallelTests = "12"

// driver is a real NVIDIA driver, without its kernel module.
type driver struct {
	// Version is such as "550.163.01", and Branch its first number.
	Version string
	Branch  int
	// Root is the root directory of a small Debian host that has the driver, with /dev, /proc and
	// /sys. It is the test's own copy.
	Root string
	// LibraryDir is the directory below Root with the files of the driver's libraries.
	LibraryDir string
	// System is the same Debian system without the driver. Tests share it, and must not change it.
	System string
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "runc" {
		fmt.Fprintln(os.Stderr, execRuncWithDouble(os.Args[1:]))
		os.Exit(1)
	}
	if isolated() {
		os.Exit(m.Run())
	}
	programs, err := os.MkdirTemp("", "apportion-programs-")
	if err == nil {
		// Tests run programs as other users too.
		err = errors.Join(os.Chmod(programs, 0o755), os.Setenv(programsVariable, programs), flag.Set("test.parallel", parallelTests))
	}
	status := 1
	if err == nil {
		status = m.Run()
	}
	if err := errors.Join(err, os.RemoveAll(programs)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		status = 1
	}
	os.Exit(status)
}

func isolated() bool { return os.Getenv(rootVariable) != "" }

// skipUnlessPossible skips a test that this run or this machine is not for.
func skipUnlessPossible(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("too slow for -short: run make test-nvidia")
	}
	skipUnlessMachineFits(t)
}

func skipUnlessMachineFits(t *testing.T) {
	t.Helper()
	if _, err := os.Stat("/sys/module/nvidia"); err == nil && !isolated() {
		t.Skip("this machine has NVIDIA's kernel module: run apportion check instead")
	}
	if os.Geteuid() != 0 {
		t.Fatal("the tests create namespaces and device nodes: run them as root")
	}
}

// program returns the path of a program of the driver's image, compiled as it is for the image.
// Call it before [forEachDriver].
func program(t *testing.T, name string) string {
	t.Helper()
	skipUnlessPossible(t)
	return buildProgram(t, name)
}

func buildProgram(t *testing.T, name string) string {
	t.Helper()
	if dir := os.Getenv(otherProgramsVariable); dir != "" {
		return filepath.Join(dir, name)
	}

	path := filepath.Join(os.Getenv(programsVariable), name)
	if isolated() {
		return path
	}
	noError(t, once(path, func() error { return provideProgram(t.Context(), name, path) }))
	return path
}

// provideProgram copies a program from the build that all suites share. Only apportion-try is not in it.
func provideProgram(ctx context.Context, name, path string) error {
	if name == "apportion-try" {
		repository, err := image.FindRepository()
		if err != nil {
			return err
		}
		return image.BuildProgram(ctx, repository, name, path)
	}

	built, err := cluster.Program(ctx, name)
	if err != nil {
		return err
	}
	return exec.CommandContext(ctx, "cp", built, path).Run()
}

// forEachDriver runs a subtest for each driver, in a new process in the namespaces that isolate.sh
// sets up. That process runs the calling test from its start. It may load the driver's libraries
// and mount what it likes, and all that it starts ends with it.
func forEachDriver(t *testing.T, test func(*testing.T, driver)) {
	t.Helper()
	skipUnlessPossible(t)
	for _, s := range suites {
		if !isolated() {
			t.Run(s.name, func(t *testing.T) { runIsolated(t, s, usualDeadline, nil) })
		} else if s.name == os.Getenv(suiteVariable) {
			t.Run(s.name, func(t *testing.T) { test(t, driverIn(t, s, os.Getenv(rootVariable))) })
		}
	}
}

// usualDeadline ends a test in which one of NVIDIA's libraries hangs.
const usualDeadline = 10 * time.Minute

// runIsolated runs a test in its namespaces. A wrapper returns a command that goes before the test's own.
func runIsolated(t *testing.T, s suite, deadline time.Duration, wrapper func(driver) []string) {
	unpack(t, s)
	// Not t.TempDir: its name is too long for the path of a socket, and only root may enter it.
	dir, err := os.MkdirTemp("", "nvidia-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	root := filepath.Join(dir, "root")
	run(t, "flock", "--shared", filepath.Join(cacheOf(t, s), "lock"), "cp", "-a", filepath.Join(cacheOf(t, s), "root"), root)
	d := driverIn(t, s, root)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	only := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	command := []string{self, "-test.v", "-test.timeout=" + deadline.String(), "-test.short=" + strconv.FormatBool(testing.Short()), "-test.run", only}
	if wrapper != nil {
		command = append(wrapper(d), command...)
	}
	namespaces := []string{"--mount", "--propagation=private", "--net", "--pid", "--kill-child", "--mount-proc", "./isolate.sh", root}
	cmd := exec.CommandContext(t.Context(), "unshare", slices.Concat(namespaces, command)...)
	cmd.Env = append(os.Environ(), suiteVariable+"="+s.String(), rootVariable+"="+root)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	output, err := cmd.CombinedOutput()
	// The mark keeps tools from taking the lines for those of this process.
	t.Logf("driver %s:\n| %s", d.Version, strings.ReplaceAll(strings.TrimSpace(string(output)), "\n", "\n| "))
	switch {
	case err != nil:
		t.Fatal(err)
	case strings.Contains(string(output), "--- SKIP: "+t.Name()+" "):
		t.SkipNow()
	case !strings.Contains(string(output), "--- PASS: "+t.Name()+" "):
		t.Fatal("the test did not run")
	}
}

func cacheOf(t *testing.T, s suite) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	return filepath.Join(cache, "apportion", "nvidia", s.name)
}

// results has a function for each key of [once].
var results sync.Map

// once does a piece of work once in a run, and gives its result to all tests that need it.
func once(key string, work func() error) error {
	result, _ := results.LoadOrStore(key, sync.OnceValue(work))
	return result.(func() error)()
}

// unpack brings the cache of a suite up to date, once in a run.
func unpack(t *testing.T, s suite) {
	t.Helper()
	err := once("unpack "+s.name, func() error { return runUnpack(t, s) })
	exit, exited := errors.AsType[*exec.ExitError](err)
	_, cacheErr := os.Stat(filepath.Join(cacheOf(t, s), "unpacked"))

	const notServed, mirrorFailed = 3, 4
	switch {
	case exited && exit.ExitCode() == notServed && s.optional:
		t.Skipf("Debian's suite %s has no NVIDIA driver now", s.name)
	case exited && exit.ExitCode() == mirrorFailed && cacheErr == nil && testing.Short():
		t.Logf("Debian's mirror failed, so the cached driver is used: %v", err)
	case err != nil:
		t.Fatalf("unpack the NVIDIA driver of Debian's suite %s: %v", s.name, err)
	}
}

func runUnpack(t *testing.T, s suite) error {
	script, err := filepath.Abs("unpack.sh")
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(t.Context(), "flock", "lock", script, s.name)
	cmd.Dir = cacheOf(t, s)
	if err := os.MkdirAll(cmd.Dir, 0o755); err != nil {
		return err
	}
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, output)
	}
	return nil
}

func driverIn(t *testing.T, s suite, root string) driver {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, "usr/lib/*/nvidia/current/libcuda.so.*.*"))
	if err != nil || len(found) != 1 {
		t.Fatalf("the files of libcuda in %s: %v, %v", root, found, err)
	}
	d := driver{Root: root, LibraryDir: filepath.Dir(found[0]), System: filepath.Join(cacheOf(t, s), "system")}
	d.Version = strings.TrimPrefix(filepath.Base(found[0]), "libcuda.so.")
	branch, _, _ := strings.Cut(d.Version, ".")
	if d.Branch, err = strconv.Atoi(branch); err != nil {
		t.Fatal(err)
	}
	return d
}

// run runs a program that must succeed, and returns its output.
func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, output)
	}
	return string(output)
}
