package main

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// heapGoal is the size in bytes that the heap should keep to, if what is in use allows it.
const heapGoal = 768 << 20

// saveMemory collects garbage more often while the heap is large, until ctx ends. By default the heap
// grows to twice what is in use, and the dump of a large cluster is hundreds of MiB. A fixed limit
// would have the collector run without pause for a still larger input.
func saveMemory(ctx context.Context) {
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
		if next := garbagePercent(inUse[0].Value.Uint64()); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}

// garbagePercent is how much the heap may grow between collections, from 20 to 100 percent.
func garbagePercent(inUse uint64) int {
	return int(min(max(100*heapGoal/max(inUse, 1), 120), 200)) - 100
}
