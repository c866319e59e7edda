// Command allocator measures Apportion's allocator against kube-scheduler's and Karpenter's,
// taking turns in one run so that a noisy neighbour on the machine disturbs all of them
// equally. It prints what a call takes with ratios, what the first call of a loop takes, and
// how many nodes a plan needs with each policy. If a target is missed, it names the target and
// exits with 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/go-logr/logr"
	ctrllog "sigs.k8s.io/controller-runtime/pkg/log"

	"apportion.dev/apportion/bench/allocator/internal/contender"
	"apportion.dev/apportion/bench/allocator/internal/measure"
)

// options are the flags, and what follows from them.
type options struct {
	short bool
	run   *regexp.Regexp
	// kube138 is the program that measures the allocator of Kubernetes 1.38, or empty.
	kube138 string
}

func (o options) plan() measure.Plan {
	if o.short {
		return measure.Plan{Rounds: 5, Batch: 2 * time.Millisecond, Deadline: time.Second, Slow: 100 * time.Millisecond}
	}
	return measure.Plan{Rounds: 31, Batch: 10 * time.Millisecond, Deadline: 5 * time.Second, Slow: 300 * time.Millisecond}
}

func (o options) traces() int {
	if o.short {
		return 3
	}
	return 20
}

func main() {
	// Karpenter logs through controller-runtime, which complains if no logger is set.
	ctrllog.SetLogger(logr.Discard())
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintf(os.Stderr, "bench-allocator: %v\n", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	flags := flag.NewFlagSet("allocator", flag.ContinueOnError)
	short := flags.Bool("short", false, "measure in seconds what otherwise takes minutes, less precisely: peers are cut off after 1 s, and there are 3 traces")
	only := flags.String("run", "", "measure only rows whose name matches this regular expression")
	profile := flags.String("cpuprofile", "", "write a CPU profile to this file")
	ofScheduler := flags.Bool("scheduler", false, "measure what a pod costs on each node, by what nodes publish, instead of comparing allocators")
	kube138 := flags.String("kube138", "", "with -scheduler, also measure Kubernetes 1.38 with this program, built from bench/kube138/cmd/schedulercost")
	if err := flags.Parse(args); err != nil {
		return err
	}
	pattern, err := regexp.Compile(*only)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	o := options{short: *short, run: pattern, kube138: *kube138}
	if _, err := fmt.Fprintf(out, "%s\nCommand: %s\n\n", machine(), strings.TrimSpace("cd bench/allocator && go run . "+strings.Join(args, " "))); err != nil {
		return err
	}
	// The parts that run the program come first, as a child's peak memory starts from that of its parent.
	parts := []func(context.Context, options, io.Writer, io.Writer) ([]string, error){command, grow, dump, warm, cold, searchForRoom, bestFit, byPrice}
	if *ofScheduler {
		parts = parts[:0:0]
		parts = append(parts, headline, scheduler, selectors)
	}
	if *profile != "" {
		f, err := os.Create(*profile)
		if err != nil {
			return fmt.Errorf("-cpuprofile: %w", err)
		}
		defer f.Close()
		if err := pprof.StartCPUProfile(f); err != nil {
			return fmt.Errorf("-cpuprofile: %w", err)
		}
		defer pprof.StopCPUProfile()
	}
	var missed []string
	for _, part := range parts {
		m, err := part(ctx, o, out, progress)
		if err != nil {
			return fmt.Errorf("measuring: %w", err)
		}
		missed = append(missed, m...)
	}
	if len(missed) > 0 {
		return fmt.Errorf("%d targets missed:\n  %s", len(missed), strings.Join(missed, "\n  "))
	}
	_, err = fmt.Fprintln(out, "All targets are met.")
	return err
}

// warm measures calls in a loop that has seen similar calls before.
func warm(ctx context.Context, o options, out, progress io.Writer) ([]string, error) {
	t := newTable("warm", "Apportion", "allocs", "memory", "kube-scheduler", "allocs", "memory", "ratio", "Karpenter", "allocs", "memory", "ratio", "target")
	var missed []string
	took := make(map[string]time.Duration)
	for _, r := range rows() {
		if !o.run.MatchString(r.name) {
			continue
		}
		if _, err := fmt.Fprintln(progress, r.name); err != nil {
			return nil, err
		}
		results, err := r.measure(ctx, o.plan())
		if err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			t.add(r.name, "failed")
			missed = append(missed, fmt.Sprintf("%s: %v", r.name, err))
			continue
		}
		took[r.name] = results[0].Median
		missed = append(missed, r.missed(results)...)
		t.add(append(rowOf(r.name, results), r.target())...)
	}
	missed = append(missed, shapesMissed(took)...)
	return missed, t.write(out, "One call for one pod, median of batches; ratio: the peer's time divided by ours.")
}

// measure gives the result of each contender, ours first.
func (r row) measure(ctx context.Context, plan measure.Plan) ([]measure.Result, error) {
	s, err := r.setting()
	if err != nil {
		return nil, err
	}
	var funcs []measure.Func
	for _, c := range contender.All() {
		start, err := c.Prepare(s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
		call, err := start(ctx)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
		funcs = append(funcs, checked(c.Name, call, s.Fit))
	}
	// Our allocator caches more on its first call, so that call may exceed the deadline. The
	// table of cold calls reports it.
	if err := funcs[0](ctx); err != nil {
		return nil, err
	}
	return measure.Compare(ctx, plan, funcs...)
}

// checked fails on a wrong answer: being fast is easy if the answer is wrong.
func checked(name string, call contender.Call, want int) measure.Func {
	return func(ctx context.Context) error {
		fit, err := call(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if fit != want {
			return fmt.Errorf("%s: claims can be met on %d, and not on %d", name, want, fit)
		}
		return nil
	}
}
