package gpu

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/internal/owngpu"
)

// question is one test. It runs in a process of its own, so one that hangs or crashes costs no other.
type question struct {
	name     string
	deadline time.Duration
	test     func(*testing.T, *machine)
}

// questions are in the order of their risk. MPS comes last, because a client that hangs is left running.
var questions = []question{
	{"try-real", 90 * time.Second, testTryReal},
	{"refusal", time.Minute, testRefusal},
	{"full", time.Minute, testFull},
	{"sizes", time.Minute, testSizes},
	{"count", time.Minute, testCount},
	{"pools", time.Minute, testPools},
	// The first import of PyTorch may read gigabytes from a cold disk.
	{"context", 3 * time.Minute, testContext},
	{"programs", 150 * time.Second, testPrograms},
	{"kill", time.Minute, testKill},
	{"bill", 90 * time.Second, testBill},
	{"nvml", time.Minute, testNVML},
	{"neighbor", time.Minute, testNeighbor},
	{"mps", 90 * time.Second, testMPS},
}

var (
	programs   = flag.String("programs", "", "The directory with the programs to test. Without it, nothing is tested.")
	gpuIndex   = flag.Int("gpu", -1, "Test only the GPU that has this index in nvidia-smi.")
	busy       = flag.Bool("busy", false, "Also accept a GPU on which other CUDA programs run.")
	driverRoot = flag.String("driver-root", "/", "The directory below which the NVIDIA driver is searched for.")
	noKernels  = flag.Bool("no-kernels", false, "The kernel module is a test double, over which no CUDA kernel executes.")
)

// The process of a question gets its name and an empty directory in these variables.
const (
	questionVariable  = "APPORTION_TEST_QUESTION"
	directoryVariable = "APPORTION_TEST_DIRECTORY"
)

// cleanupTime is what a question has after its deadline, to end its programs.
const cleanupTime = 40 * time.Second

func TestMain(m *testing.M) {
	flag.Parse()
	if *programs == "" || os.Getenv(questionVariable) != "" {
		os.Exit(m.Run())
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := askAll(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func TestGPU(t *testing.T) {
	i := slices.IndexFunc(questions, func(q question) bool { return q.name == os.Getenv(questionVariable) })
	if i < 0 {
		t.Skip("this uses a real GPU: run make test-gpu")
	}
	t.Run(questions[i].name, func(t *testing.T) { questions[i].test(t, openMachine(t, questions[i].deadline)) })
}

// named returns all questions if there are no names.
func named(names []string) ([]question, error) {
	var valid []string
	var chosen []question
	for _, q := range questions {
		valid = append(valid, q.name)
		if len(names) == 0 || slices.Contains(names, q.name) {
			chosen = append(chosen, q)
		}
	}

	for _, name := range names {
		if !slices.Contains(valid, name) {
			return nil, fmt.Errorf("there is no test %q; valid values: %s", name, strings.Join(valid, ", "))
		}
	}
	return chosen, nil
}

type verdict string

const (
	passed  verdict = "pass"
	failed  verdict = "FAIL"
	skipped verdict = "skipped"
	// partly means that some parts have passed, and the others were skipped.
	partly verdict = "partly"
)

func askAll(ctx context.Context, names []string) error {
	chosen, err := named(names)
	if err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return errors.New("the tests start containers with cgroups, which needs root: run them with sudo")
	}
	machine, err := owngpu.Choose(ctx, *driverRoot, *gpuIndex, *busy)
	if err != nil {
		return err
	}
	*gpuIndex = machine.GPU.Index

	r, err := owngpu.NewReport(machine)
	if err != nil {
		return err
	}

	var rows []string
	counts := map[verdict]int{}
	for _, q := range chosen {
		if ctx.Err() != nil {
			break
		}
		start := time.Now()
		v := q.ask(ctx, r)
		counts[v]++
		rows = append(rows, fmt.Sprintf("%-9s%-10s%s", v, q.name, time.Since(start).Round(time.Second)))
	}
	r.Say("\n%s\n\n%d passed, %d partly skipped, %d skipped, %d failed", strings.Join(rows, "\n"), counts[passed], counts[partly], counts[skipped], counts[failed])

	if counts[failed] > 0 {
		err = errors.New("a test has failed")
	}
	return errors.Join(err, ctx.Err(), r.Close())
}

// result matches the line with which a question, or one of its parts, ends.
var result = regexp.MustCompile(`^ +--- (PASS|SKIP): TestGPU/[^/ ]+(/?)`)

func (q question) ask(ctx context.Context, r *owngpu.Report) verdict {
	var results []string
	err := q.run(ctx, func(line string) {
		if match := result.FindStringSubmatch(line); match != nil {
			results = append(results, match[1]+match[2])
		}
		// What is said of TestGPU itself would look like a pass of a question that was skipped.
		if !slices.Contains(strings.Fields(line), "TestGPU") && line != "PASS" && line != "FAIL" {
			r.Say("%s", line)
		}
	})
	if err != nil {
		r.Say("%s: %v", q.name, err)
		return failed
	}

	switch {
	case !slices.Contains(results, "PASS"):
		return skipped
	case !slices.Contains(results, "SKIP/"):
		return passed
	case slices.Contains(results, "PASS/"):
		return partly
	}
	return skipped
}

// run runs the question's process, whose mounts end with it.
func (q question) run(ctx context.Context, onLine func(string)) (err error) {
	// The paths of sockets must be short.
	dir, err := os.MkdirTemp("/tmp", "gpu-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.Remove(dir)) }()

	ctx, cancel := context.WithTimeout(ctx, q.deadline)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", "-test.v", "-test.run=^TestGPU$", "-test.parallel=16")
	flag.Visit(func(f *flag.Flag) { cmd.Args = append(cmd.Args, fmt.Sprintf("-%s=%s", f.Name, f.Value)) })
	cmd.Args = append(cmd.Args, fmt.Sprint("-gpu=", *gpuIndex))
	cmd.Env = append(os.Environ(), questionVariable+"="+q.name, directoryVariable+"="+dir)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS, Setpgid: true}
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = cleanupTime

	output, input := io.Pipe()
	cmd.Stdout = input
	cmd.Stderr = input
	go func() { input.CloseWithError(cmd.Run()) }()

	// Not even SIGKILL ends a process that hangs in the kernel module.
	abandon := time.AfterFunc(q.deadline+2*cleanupTime, func() { input.CloseWithError(errors.New("its process does not end")) })
	defer abandon.Stop()

	lines := bufio.NewScanner(output)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		onLine(lines.Text())
	}
	return lines.Err()
}
