package try

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"apportion.dev/apportion/pkg/gpu/measure"
	"apportion.dev/apportion/pkg/try/container"
	"apportion.dev/apportion/pkg/try/host"
	"apportion.dev/apportion/pkg/util/display"
)

const (
	stepTogether  = "two shares: CUDA"
	stepProcesses = "two shares: NVML"

	// heldBytes is what each of the two programs allocates. With their contexts, they need freeForTwo.
	heldBytes  = 128 << 20
	freeForTwo = 2 << 30
)

// together is a share, and others that use the GPU while it is prepared.
type together struct {
	*claimTrial
	// before and during are NVML's lists of processes.
	before, during host.Processes
	listErr        error
}

// runBesideAnother is for the share, which stays prepared. No program is left when it returns.
func (c *claimTrial) runBesideAnother(ctx context.Context) {
	t := &together{claimTrial: c}
	if c.report.step(ctx, stepTogether, t.testBoth) {
		c.report.step(ctx, stepProcesses, t.testProcesses)
	} else if ctx.Err() == nil {
		c.report.row(stepProcesses, notRun, "the two programs did not run")
	}
}

func (t *together) testBoth(ctx context.Context) (string, error) {
	free, err := t.host.FreeBytes(ctx, t.gpu.UUID)
	if err != nil || free < freeForTwo {
		return "", cmp.Or[error](err, cannotShow("less than 2 GiB of the GPU's memory is free"))
	}
	second := &claimTrial{trial: t.trial, request: request{"second share", "second-share", share.limit}}
	if _, err := second.prepare(ctx); err != nil {
		return "", err
	}
	t.before, t.listErr = t.host.Processes(ctx, t.gpu.UUID)

	var programs sync.WaitGroup
	running, end := context.WithCancelCause(ctx)
	defer programs.Wait()
	defer end(nil)
	for _, c := range []*claimTrial{t.claimTrial, second} {
		seen, err := t.start(running, c, &programs, end, fmt.Sprint("--allocate=", heldBytes))
		if err == nil {
			err = checkResults(seen)
		}
		if err != nil {
			return "", fmt.Errorf("the %s: %w", c.title, err)
		}
	}

	t.during, err = t.host.Processes(ctx, t.gpu.UUID)
	t.listErr = cmp.Or(t.listErr, err)
	select {
	case <-running.Done():
	case <-time.After(time.Second): // Both run kernels meanwhile.
	}
	return "both compute at once, with " + display.MiB(heldBytes) + " each", context.Cause(running)
}

// start returns when a claim's program has computed and allocated. It calls ended when the program ends.
func (t *together) start(ctx context.Context, c *claimTrial, programs *sync.WaitGroup, ended func(error), flags ...string) (*measure.Report, error) {
	// The program's own time limit holds even if this process is killed.
	args := append([]string{"check-pod", "--hold-for=1m"}, flags...)
	output, stdout := io.Pipe()
	programs.Go(func() {
		var err error
		if t.seen != nil {
			err = c.runtime.Stream(ctx, stdout, c.edits, args...)
		} else {
			err = container.Stream(ctx, stdout, c.directEnvironment(), c.cli(), args...)
		}
		ended(errors.Join(fmt.Errorf("the program of the %s ended early", c.title), err))
		stdout.CloseWithError(context.Cause(ctx))
	})

	line, err := bufio.NewReader(output).ReadBytes('\n')
	return c.decode(line, errors.Join(err, output.Close()))
}

// checkLists fails unless NVML has given both lists of processes.
func (t *together) checkLists() error {
	switch err := t.listErr; {
	case errors.Is(err, nvml.ERROR_NOT_SUPPORTED) || errors.Is(err, nvml.ERROR_NO_PERMISSION):
		return cannotShow("NVML lists no processes here: " + err.Error())
	case err != nil:
		return fmt.Errorf("list the processes: %w", err)
	}
	return nil
}

func (t *together) testProcesses(ctx context.Context) (seen string, verdict error) {
	if err := t.checkLists(); err != nil {
		return "", err
	}

	// NVML may list a process for a moment after it has ended.
	ended := time.Now()
	err := await(ctx, "NVML's list of processes", func(ctx context.Context) error {
		after, err := t.host.Processes(ctx, t.gpu.UUID)
		seen, verdict = judgeProcesses(t.before, t.during, after, host.MayHideProcesses())
		if time.Since(ended) < readingTimeout {
			return cmp.Or(err, verdict)
		}
		return err
	})
	return seen, cmp.Or(err, verdict)
}

// judgeProcesses takes for ours the processes that came and went with the two programs. Their own IDs
// are of no use, because NVML may number processes in another PID namespace.
func judgeProcesses(before, during, after host.Processes, mayBeHidden bool) (string, error) {
	var ours []uint64
	for pid, bytes := range during {
		_, older := before[pid]
		_, stays := after[pid]
		if !older && !stays {
			ours = append(ours, bytes)
		}
	}
	slices.Sort(ours)

	switch {
	case len(ours) < 2 && mayBeHidden:
		return "", cannotShow("this test runs in a container, where NVML can hide processes")
	case len(ours) < 2:
		return "", fmt.Errorf("NVML lists %d of the two programs", len(ours))
	case len(ours) > 2:
		return "", cannotShow("other programs came and went at the same time")
	case ours[1] == 0:
		return "", cannotShow("NVML lists both programs, but has no figure for their memory")
	case ours[0] < heldBytes:
		return "", fmt.Errorf("NVML lists %s for a program that has allocated %s", display.MiB(ours[0]), display.MiB(heldBytes))
	}
	return fmt.Sprintf("lists both, with %s and %s", display.MiB(ours[0]), display.MiB(ours[1])), nil
}
