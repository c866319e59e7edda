// Package measure times functions against each other on a noisy machine.
//
// Contenders take turns, a batch of calls each, for many rounds. What is compared is
// what they took in the same round, and the median of that over the rounds. The package
// must not know what is measured.
package measure

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Func is called many times. Any error other than the context's stops the measurement.
type Func func(ctx context.Context) error

// Plan says how long to measure.
type Plan struct {
	// Rounds is how many turns each function gets.
	Rounds int
	// Batch is the minimum duration of a turn.
	Batch time.Duration
	// Deadline cuts calls short. A function that needs longer is not measured further.
	Deadline time.Duration
	// Slow is the call duration from which a single call is enough.
	Slow time.Duration
	// Clock is what is measured: the time since an arbitrary moment, such as [ProcessorTime]. If
	// nil, wall-clock time is used.
	Clock func() (time.Duration, error)
}

// ProcessorTime is the processor time used by all threads of this process. Other processes
// disturb it less than they disturb wall-clock time.
func ProcessorTime() (time.Duration, error) {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t); err != nil {
		return 0, fmt.Errorf("read the clock of processor time: %w", err)
	}
	return time.Duration(t.Nano()), nil
}

// elapsed starts a clock that says how much time has passed.
func (p Plan) elapsed() (func() (time.Duration, error), error) {
	if p.Clock == nil {
		start := time.Now()
		return func() (time.Duration, error) { return time.Since(start), nil }, nil
	}
	start, err := p.Clock()
	return func() (time.Duration, error) {
		now, err := p.Clock()
		return now - start, err
	}, err
}

// Result is what one call took.
type Result struct {
	// Over says that a call was cut by the deadline; then Median is the deadline, and the
	// rest is 0.
	Over bool
	// Median is the median over the rounds; Times has the time of each round.
	Median time.Duration
	Times  []time.Duration
	// Allocs and Bytes are the number and total size of the objects allocated.
	Allocs, Bytes uint64
}

// Compare measures all functions.
func Compare(ctx context.Context, plan Plan, funcs ...Func) ([]Result, error) {
	results := make([]Result, len(funcs))
	batches := make([]int, len(funcs))
	for i, f := range funcs {
		var err error
		if results[i], batches[i], err = first(ctx, plan, f); err != nil {
			return nil, err
		}
	}
	for range plan.Rounds {
		for i, f := range funcs {
			if batches[i] == 0 {
				continue
			}
			took, err := batch(ctx, plan, f, batches[i])
			switch {
			case err == nil:
				results[i].add(took)
			case errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil:
				// It was fast enough before, so something else was using the machine.
				results[i].Times = append(results[i].Times, plan.Deadline)
			default:
				return nil, err
			}
		}
	}
	for i := range results {
		if !results[i].Over {
			results[i].Median = Median(results[i].Times)
		}
	}
	return results, nil
}

// cost is what one call took, the mean of a batch.
type cost struct {
	time          time.Duration
	allocs, bytes uint64
}

func (r *Result) add(c cost) {
	r.Times = append(r.Times, c.time)
	r.Allocs, r.Bytes = c.allocs, c.bytes
}

// first calls once to fill caches, once to see whether a call is slow, and if not a few
// times to find out how many make a batch. The batch is 0 if nothing is left to measure.
func first(ctx context.Context, plan Plan, f Func) (Result, int, error) {
	var took cost
	for i, calls := range []int{1, 1, warmup} {
		var err error
		took, err = batch(ctx, plan, f, calls)
		if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil || err == nil && took.time >= plan.Deadline {
			return Result{Over: true, Median: plan.Deadline}, 0, nil
		}
		if err != nil {
			return Result{}, 0, err
		}
		if i > 0 && took.time >= plan.Slow {
			var result Result
			result.add(took)
			return result, 0, nil
		}
	}
	return Result{}, max(1, int(math.Ceil(float64(plan.Batch)/float64(max(took.time, time.Microsecond))))), nil
}

// warmup is the number of calls used to determine the batch size.
const warmup = 5

// batch returns the cost per call. It collects earlier garbage first; collecting the calls' own
// garbage counts toward their cost.
func batch(ctx context.Context, plan Plan, f Func, calls int) (cost, error) {
	ctx, cancel := context.WithTimeout(ctx, plan.Deadline*time.Duration(calls))
	defer cancel()
	runtime.GC()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	elapsed, err := plan.elapsed()
	if err != nil {
		return cost{}, err
	}
	for range calls {
		if err := f(ctx); err != nil {
			return cost{}, err
		}
	}
	took, err := elapsed()
	if err != nil {
		return cost{}, err
	}
	runtime.ReadMemStats(&after)
	return cost{
		time:   took / time.Duration(calls),
		allocs: (after.Mallocs - before.Mallocs) / uint64(calls),
		bytes:  (after.TotalAlloc - before.TotalAlloc) / uint64(calls),
	}, nil
}

// Ratio is the median of how many times longer a took than b in the same round. If either was
// measured only once, it is the ratio of the medians.
func Ratio(a, b Result) float64 {
	if a.Over || b.Over || len(a.Times) != len(b.Times) {
		return float64(a.Median) / float64(b.Median)
	}
	ratios := make([]float64, len(a.Times))
	for i := range ratios {
		ratios[i] = float64(a.Times[i]) / float64(b.Times[i])
	}
	return Median(ratios)
}

// Median is the middle value, the mean of the two middle values if their number is even, and 0
// if there are none.
func Median[T ~int64 | ~float64](values []T) T {
	if len(values) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(values))
	middle := len(sorted) / 2
	if len(sorted)%2 == 1 {
		return sorted[middle]
	}
	return (sorted[middle-1] + sorted[middle]) / 2
}
