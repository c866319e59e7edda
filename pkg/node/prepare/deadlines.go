package prepare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/klog/v2"
)

const (
	// callTimeout is how long a call may wait for locks, GPUs and other processes, and lateTimeout
	// how long it may then take to say why. The kubelet gives up on a call after 45 seconds; a
	// reason returned before then reaches the pod's Event.
	callTimeout = 35 * time.Second
	lateTimeout = 5 * time.Second
	// patience is how long a start waits for claims whose GPUs are held or do not answer.
	patience = 2 * time.Second
	// closeTimeout is how long Close waits.
	closeTimeout = time.Second
)

// inTime calls f with a deadline, and returns even if f does not, as an NVML call cannot be
// interrupted. f then goes on and keeps its locks: only other claims on its GPUs wait.
func (p *Preparer) inTime(ctx context.Context, gpus []string, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	ended := make(chan error, 1)
	p.background.Go(func() {
		defer cancel()
		ended <- f(ctx)
	})
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}
	late := time.NewTimer(lateTimeout)
	defer late.Stop()
	select {
	case err := <-ended:
		return err
	case <-late.C:
		return fmt.Errorf("GPU %s does not answer: %w; if nvidia-smi does not show it either, restart the node", cmp.Or(strings.Join(gpus, " or "), "of the claim"), ctx.Err())
	}
}

// atOnce runs jobs side by side and returns their errors. After [patience] it does not wait
// any more: the jobs that are left go on until ctx ends, and log their errors.
func (p *Preparer) atOnce(ctx context.Context, jobs []func(context.Context) error) error {
	ended := make(chan error, len(jobs))
	for _, job := range jobs {
		p.background.Go(func() { ended <- untilDone(ctx, job) })
	}
	late := time.NewTimer(patience)
	defer late.Stop()
	var errs []error
	for len(errs) < len(jobs) {
		select {
		case err := <-ended:
			errs = append(errs, err)
		case <-late.C:
			left := len(jobs) - len(errs)
			p.background.Go(func() {
				for range left {
					if err := <-ended; err != nil && ctx.Err() == nil {
						klog.FromContext(ctx).Error(err, "A claim could not be repaired; it is tried again")
					}
				}
			})
			klog.FromContext(ctx).Info("Some claims wait for GPUs that are held or do not answer; they are repaired as soon as possible", "waiting", left)
			return errors.Join(errs...)
		}
	}
	return errors.Join(errs...)
}

// untilDone retries a job for as long as it times out.
func untilDone(ctx context.Context, job func(context.Context) error) error {
	for {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		err := job(limited)
		cancel()
		if ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			return err
		}
		klog.FromContext(ctx).Error(err, "A claim still waits to be repaired")
	}
}

// Close waits for a moment for goroutines that still wait for locks. Those that wait for
// another process or for a GPU that does not answer end with this process. No calls may be
// under way.
func (p *Preparer) Close() {
	ended := make(chan struct{})
	go func() { p.background.Wait(); close(ended) }()
	late := time.NewTimer(closeTimeout)
	defer late.Stop()
	select {
	case <-ended:
	case <-late.C:
	}
}
