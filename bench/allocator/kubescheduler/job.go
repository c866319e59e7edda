package kubescheduler

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/bench/allocator/internal/measure"
)

// Cluster is what kube-scheduler knows when it tries pods on some nodes.
type Cluster struct {
	// Name is for errors.
	Name    string
	Classes Classes
	// Nodes are tried for each pod, and Slices are theirs.
	Nodes  []*corev1.Node
	Slices []*resourceapi.ResourceSlice
	// Held is what claims have on all nodes, tried or not.
	Held []resourceapi.DeviceRequestAllocationResult
	// Pods are the claims of each pod. They are alike, and fit on Fit of the nodes.
	Pods [][]*resourceapi.ResourceClaim
	Fit  int
}

// Release is the part that differs between releases of Kubernetes. It does what kube-scheduler does
// once, and returns the function with which that makes an allocator for each pod.
type Release func(Cluster) (newAllocator func(context.Context) (structured.Allocator, error), err error)

// Job is a comparison of clusters. It can be given to another process as JSON.
type Job struct {
	// Rounds is how many turns each cluster gets.
	Rounds   int
	Clusters []Cluster
}

// Measure returns what one pod costs on all nodes of each cluster. A wrong answer is an error.
func (j Job) Measure(ctx context.Context, release Release) ([]measure.Result, error) {
	var funcs []measure.Func
	for _, c := range j.Clusters {
		if len(c.Pods) == 0 {
			return nil, fmt.Errorf("%s: there are no pods", c.Name)
		}
		newAllocator, err := release(c)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", c.Name, err)
		}
		next := 0
		funcs = append(funcs, func(ctx context.Context) error {
			alloc, err := newAllocator(ctx)
			if err != nil {
				return fmt.Errorf("%s: making the allocator: %w", c.Name, err)
			}
			next = (next + 1) % len(c.Pods)
			fit, err := Fitting(ctx, alloc, c.Nodes, c.Pods[next])
			if err != nil {
				return fmt.Errorf("%s: %w", c.Name, err)
			}
			if fit != c.Fit {
				return fmt.Errorf("%s: the pod fits on %d nodes, want %d", c.Name, fit, c.Fit)
			}
			return nil
		})
	}
	// Slow calls get all rounds too: their ratios are the result.
	plan := measure.Plan{Rounds: j.Rounds, Batch: 10 * time.Millisecond, Deadline: time.Minute, Slow: time.Minute, Clock: measure.ProcessorTime}
	return measure.Compare(ctx, plan, funcs...)
}

// Serve reads a job and writes its results, both as JSON.
func Serve(ctx context.Context, in io.Reader, out io.Writer, release Release) error {
	var job Job
	decoder := json.NewDecoder(in)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&job); err != nil {
		return fmt.Errorf("read the job: %w", err)
	}
	results, err := job.Measure(ctx, release)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(out).Encode(results); err != nil {
		return fmt.Errorf("write the results: %w", err)
	}
	return nil
}
