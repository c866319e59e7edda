package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// The sizes in bytes that the heap should keep to, if what is in use allows it.
const (
	planningHeap = 768 << 20
	ownersHeap   = 384 << 20
)

// manyPending is the number of pods from which a plan makes so much garbage that to collect it more
// often would multiply its CPU time.
const manyPending = 10_000

// memorySaver trades CPU time for memory.
type memorySaver struct{ off atomic.Bool }

// planFor turns it off if many of the pods are pending.
func (s *memorySaver) planFor(pods []*corev1.Pod) {
	pending := 0
	for _, pod := range pods {
		if simulate.Pending(pod) {
			pending++
		}
	}
	s.off.Store(pending >= manyPending)
}

// run collects garbage more often while the heap is large, until ctx ends. By default the heap
// grows to twice what is in use, and the dump of a large cluster is hundreds of MiB. A fixed limit
// would have the collector run without pause for a still larger input.
func (s *memorySaver) run(ctx context.Context, goal uint64) {
	if os.Getenv("GOGC") != "" {
		return
	}
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	inUse, percent := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}, 100
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		metrics.Read(inUse)
		next := garbagePercent(inUse[0].Value.Uint64(), goal)
		if s.off.Load() {
			next = 100
		}
		if next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}

// garbagePercent is how much the heap may grow between collections, from 20 to 100 percent.
func garbagePercent(inUse, goal uint64) int {
	return int(min(max(100*goal/max(inUse, 1), 120), 200)) - 100
}
