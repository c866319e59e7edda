package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// runner runs steps, each with its output in a file of the directory logs.
type runner struct {
	logs    string
	started time.Time

	mu      sync.Mutex
	out     io.Writer
	results []result
}

type result struct {
	step
	start, took, processor time.Duration
	err                    error
	output                 string
}

// passedTest matches a verdict of "go test -v".
var passedTest = regexp.MustCompile(`(?m)^ *--- PASS: (\S+)`)

// ranNoTest is true if "go test" succeeded because it skipped all tests, or chose none.
func (r result) ranNoTest() bool {
	if r.err != nil || !strings.Contains(r.command, "go test ") {
		return false
	}

	for _, match := range passedTest.FindAllStringSubmatch(r.output, -1) {
		// A test also passes if it only skips its subtests. Those that pass have verdicts of their own.
		if !strings.Contains(r.output, "--- SKIP: "+match[1]+"/") {
			return false
		}
	}
	return true
}

// all runs every step also after a failure, unless that was one of the first steps.
func (r *runner) all(ctx context.Context, g gate, lanes int) error {
	if err := errors.Join(os.RemoveAll(r.logs), os.MkdirAll(r.logs, 0o755)); err != nil {
		return err
	}
	r.started = time.Now()
	fmt.Fprintf(r.out, "Running %d steps. Their output is in %s.\n", len(g.first)+len(g.alone)+len(g.computing)+len(g.clusters), r.logs)
	for _, s := range g.first {
		if !r.run(ctx, s) {
			return r.report(g.budget)
		}
	}
	for _, s := range g.alone {
		r.run(ctx, s)
	}

	var group sync.WaitGroup
	group.Go(func() {
		for _, s := range g.computing {
			// Tests of clusters have timers, so they go first when both want a processor.
			r.run(ctx, s, "nice")
		}
	})
	queue := make(chan step, len(g.clusters))
	for _, s := range g.clusters {
		queue <- s
	}
	close(queue)
	for lane := range lanes {
		group.Go(func() {
			for s := range queue {
				r.run(ctx, s, "env", fmt.Sprint("E2E_CLUSTER_NAME=lane", lane))
			}
		})
	}
	group.Wait()
	return cmp.Or(ctx.Err(), r.report(g.budget))
}

// run runs a step under a wrapper, if any, and says whether it passed.
func (r *runner) run(ctx context.Context, s step, wrapper ...string) bool {
	if ctx.Err() != nil {
		return false
	}
	res := result{step: s, start: time.Since(r.started)}
	path := filepath.Join(r.logs, strings.NewReplacer("/", "-", " ", "-").Replace(s.name)+".log")
	res.processor, res.err = logged(ctx, path, append(wrapper, "bash", "-c", s.command))
	output, err := os.ReadFile(path)
	res.took, res.output, res.err = time.Since(r.started)-res.start, string(output), errors.Join(res.err, err)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = append(r.results, res)
	switch {
	case res.ranNoTest():
		fmt.Fprintf(r.out, "none  %s (%.0f s): it ran no test\n", s.name, res.took.Seconds())
	case res.err == nil:
		fmt.Fprintf(r.out, "ok    %s (%.0f s)\n", s.name, res.took.Seconds())
	default:
		fmt.Fprintf(r.out, "FAIL  %s (%.0f s): %v\n$ %s\n%s\nAll of it is in %s.\n", s.name, res.took.Seconds(), res.err, s.command, excerpt(res.output), path)
	}
	return res.err == nil
}

// logged runs a command, and returns the processor time of it and the programs that it waited for.
func logged(ctx context.Context, path string, argv []string) (time.Duration, error) {
	log, err := os.Create(path)
	if err != nil {
		return 0, err
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	// The variables of the make that started the gate are not for those of its steps.
	cmd.Env = append(os.Environ(), "MAKEFLAGS=", "MAKELEVEL=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
	if err = errors.Join(cmd.Run(), log.Close()); cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// failure matches the verdict of a failed test. A test that panics or times out may get none.
var failure = regexp.MustCompile(`^(--- FAIL|panic: )`)

// excerpt is what comes before and after each failed test, and the end of the output. It ends with what
// failed tests have said first, which "go test -v" may print long before their verdicts.
func excerpt(output string) string {
	const around = 40
	lines := strings.Split(strings.TrimSpace(output), "\n")
	var kept []string
	for i, line := range lines {
		near := lines[max(0, i-around):min(len(lines), i+around)]
		if i >= len(lines)-around || slices.ContainsFunc(near, failure.MatchString) {
			kept = append(kept, line)
		}
	}

	var said []string
	failed := false
	since := 0
	for _, line := range lines {
		if words := strings.Fields(line); len(words) == 3 && words[0] == "===" {
			failed = strings.Contains(output, "--- FAIL: "+words[2]+" ")
			since = 0
		}
		if failed && since < around/2 && len(said) < 2*around {
			said = append(said, line)
		}
		since++
	}
	return strings.Join(append(kept, said...), "\n")
}

// slowPackage matches what "go test" says of a package that took 10 s or more.
var slowPackage = regexp.MustCompile(`(?m)^(?:ok  |FAIL)\tapportion.dev/apportion/(\S+)\t(\d\d+)\.\d+s`)

// report prints the table of steps. A run over its budget passes, as a cold cache makes any run slow.
func (r *runner) report(budget time.Duration) error {
	slices.SortStableFunc(r.results, func(a, b result) int { return cmp.Compare(a.start, b.start) })
	fmt.Fprintf(r.out, "\n%-44s %8s %8s %8s\n", "STEP", "START", "SECONDS", "CPU")
	var failed, empty []string
	for _, res := range r.results {
		fmt.Fprintf(r.out, "%-44s %8.0f %8.0f %8.0f\n", res.name, res.start.Seconds(), res.took.Seconds(), res.processor.Seconds())
		for _, match := range slowPackage.FindAllStringSubmatch(res.output, -1) {
			if !strings.HasPrefix(res.name, match[1]) {
				fmt.Fprintf(r.out, "  %-42s %17s\n", match[1], match[2])
			}
		}
		if res.err != nil {
			failed = append(failed, res.name)
		}
		if res.ranNoTest() {
			empty = append(empty, res.name)
		}
	}
	took, verdict := time.Since(r.started), "within"
	if took > budget {
		verdict = "OVER"
	}
	fmt.Fprintf(r.out, "\nThat took %.1f minutes, %s the %.0f for two cores and a warm cache. CPU leaves out the clusters' own programs.\n", took.Minutes(), verdict, budget.Minutes())
	if len(empty) > 0 {
		fmt.Fprintf(r.out, "%d ran no test: %s\n", len(empty), strings.Join(empty, ", "))
	}
	fmt.Fprintf(r.out, "%d passed, %d failed\n", len(r.results)-len(failed)-len(empty), len(failed))
	if len(failed) > 0 {
		return fmt.Errorf("these failed: %s", strings.Join(failed, ", "))
	}
	return nil
}
