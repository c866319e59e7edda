package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// gpuMiB is the memory of an H100.
const gpuMiB = 81559

// job is a pod, or the pods of a Deployment, with shares of one size.
type job struct {
	name     string
	gib      int64
	replicas int
}

func (j job) pod(i int) string { return fmt.Sprint(j.name, "-", i) }

// event is a job's arrival or its end.
type event struct {
	job
	ends bool
}

// newTrace has jobs arrive and end at random, so that they ask for about 60 % of the GPUs' memory. One in
// four is a Deployment.
func newTrace(seed uint64, gpus, events int) (trace []event) {
	random, sizes := rand.New(rand.NewPCG(seed, 0)), []int64{8, 10, 16, 20, 24, 32, 40, 48}
	var running []job
	var asked int64
	for i := range events {
		if asked<<10 > int64(gpus)*gpuMiB*6/10 {
			k := random.IntN(len(running))
			trace, asked = append(trace, event{running[k], true}), asked-running[k].gib*int64(running[k].replicas)
			running = slices.Delete(running, k, k+1)
			continue
		}
		j := job{fmt.Sprint("job-", i), sizes[random.IntN(len(sizes))], 1}
		if random.IntN(4) == 0 {
			j.replicas = 2 + random.IntN(3)
		}
		trace, running, asked = append(trace, event{job: j}), append(running, j), asked+j.gib*int64(j.replicas)
	}
	return trace
}

// meanFree leaves out the first third of a trace, in which the cluster fills. apply returns how many GPUs
// are free after an event.
func meanFree(apply func(event) (int, error), trace []event) (float64, error) {
	sum, first := 0, len(trace)/3
	for i, e := range trace {
		free, err := apply(e)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", e.name, err)
		}
		if i >= first {
			sum += free
		}
	}
	return float64(sum) / float64(len(trace)-first), nil
}

// bestFit gives each share the fullest GPU of the cluster that has room.
type bestFit struct {
	usedMiB []int64
	gpuOf   map[string]int
}

func (b bestFit) apply(e event) (free int, _ error) {
	for i := range e.replicas {
		if gpu, placed := b.gpuOf[e.pod(i)]; placed {
			b.usedMiB[gpu] -= e.gib << 10
		}
		best := -1
		for gpu, used := range b.usedMiB {
			if !e.ends && used+e.gib<<10 <= gpuMiB && (best < 0 || used > b.usedMiB[best]) {
				best = gpu
			}
		}
		if best >= 0 {
			b.gpuOf[e.pod(i)] = best
			b.usedMiB[best] += e.gib << 10
		}
	}
	for _, used := range b.usedMiB {
		if used == 0 {
			free++
		}
	}
	return free, nil
}
