package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/node/sharelib"
	"apportion.dev/apportion/pkg/try/standalone"
)

// podLives is how many pods are measured, one after the other.
const podLives = 13

// podCosts are what pods cost one plugin.
type podCosts struct {
	// cpu has the plugin's CPU time for each pod.
	cpu []time.Duration
	// written has the writes of ResourceSlices for all pods.
	written standalone.Amount
}

// podCPU prints the CPU time of a pod's life for the plugin in each directory of programs. They all run at
// the same time, over the fake NVML in the first directory, so that they can be compared.
func podCPU(ctx context.Context, dir string, programs ...string) error {
	costs := make([]podCosts, len(programs))
	errs := make([]error, len(programs))

	var running sync.WaitGroup
	for i, from := range programs {
		running.Go(func() {
			costs[i], errs[i] = measurePods(ctx, filepath.Join(from, "apportion-kubelet-plugin"), programs[0], dir)
		})
	}
	running.Wait()
	if err := errors.Join(errs...); err != nil {
		return err
	}

	fmt.Printf("\nCPU time of a pod's life with one of 8 H100, from Prepare to quiet after Unprepare, median of %d:\n", podLives)
	for i, c := range costs {
		fmt.Printf("%s: %s; all pods caused %d slice writes of %d bytes\n", programs[i], percentile(c.cpu, 50), c.written.Requests, c.written.Bytes)
	}
	for i := 1; i < len(programs); i++ {
		fmt.Printf("the CPU time is %.0f%% of that in %s\n", 100*ratio(costs[0].cpu, costs[i].cpu), programs[i])
	}
	return nil
}

// startBeside starts a plugin with the chart's defaults, and the libraries in the directory first.
func startBeside(ctx context.Context, program, first, dir string) (p *standalone.Plugin, stop func() error, err error) {
	work, err := os.MkdirTemp(dir, "pods-")
	if err != nil {
		return nil, nil, err
	}

	// The fake machine takes its NVML from the program's directory.
	for _, file := range []string{program, filepath.Join(first, "libnvidia-ml.so"), filepath.Join(first, sharelib.File)} {
		target, absErr := filepath.Abs(file)
		err = errors.Join(err, absErr, os.Symlink(target, filepath.Join(work, filepath.Base(file))))
	}
	if err == nil {
		p, err = standalone.Start(ctx, standalone.Options{
			Program: filepath.Join(work, filepath.Base(program)), Parent: work, GPUs: "h100-sxm5-80gb:8",
			Environment: []string{"GOMAXPROCS=2", "MEMORY_LIBRARY_PATH=" + filepath.Join(work, sharelib.File)},
		})
	}
	if err != nil {
		return nil, nil, errors.Join(err, os.RemoveAll(work))
	}
	return p, func() error { return errors.Join(p.Stop(), os.RemoveAll(work)) }, nil
}

func measurePods(ctx context.Context, program, first, dir string) (costs podCosts, err error) {
	p, stop, err := startBeside(ctx, program, first, dir)
	if err != nil {
		return costs, err
	}
	defer func() { err = errors.Join(err, stop()) }()

	started, err := p.Quiet(ctx, silence)
	if err != nil {
		return costs, err
	}

	b := &bench{Plugin: p}
	for range podLives {
		used, err := b.podLife(ctx, b.wholeGPUs()[0])
		if err != nil {
			return costs, fmt.Errorf("a pod's life with %s: %w", program, err)
		}
		costs.cpu = append(costs.cpu, used)
	}

	costs.written = p.Traffic().Since(started).Of("resourceslices")
	return costs, nil
}

// podLife returns the plugin's CPU time for a pod that takes a device and ends. The pod runs until the
// plugin has written its slices and is quiet.
func (b *bench) podLife(ctx context.Context, device resourceapi.Device) (time.Duration, error) {
	before, err := b.ProcessorTime()
	if err != nil {
		return 0, err
	}

	b.claims++
	traffic := b.Traffic()
	claim, err := b.Allocate(types.UID(fmt.Sprintf("00000000-0000-4000-b000-%012d", b.claims)), device)
	if err != nil {
		return 0, err
	}
	defer b.Delete(claim)

	for _, call := range []func(context.Context, *resourceapi.ResourceClaim) error{b.Prepare, b.Unprepare} {
		traffic, err = writesAfter(ctx, b.Plugin, traffic, func() error { return call(ctx, claim) })
		if err != nil {
			return 0, err
		}
	}

	after, err := b.ProcessorTime()
	return after - before, err
}
