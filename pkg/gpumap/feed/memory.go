package feed

import (
	"context"
	"errors"
	"math"
	"runtime"
	"runtime/metrics"
	"sync"
	"time"
)

// ErrMemory is for work that was stopped before it would have exhausted the map's memory.
var ErrMemory = errors.New("the plan needs more memory than the map has: use apportion simulate --cluster, or raise the map's limit")

// memoryInterval is short enough for the heap to grow by only tens of MB in it.
const memoryInterval = 20 * time.Millisecond

// withinMemory ends a context with the cause [ErrMemory] once the live heap takes two thirds of
// GOMEMLIMIT, if that is set. The rest is for the collector, and for work that has yet to stop.
func withinMemory(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	if limit := runtimeBytes("/gc/gomemlimit:bytes"); limit < math.MaxInt64 {
		full := func() bool { return runtimeBytes("/gc/heap/live:bytes") > limit/3*2 }
		watcher.Go(func() {
			for pause(ctx, memoryInterval) {
				if !full() {
					continue
				}
				runtime.GC() // The figure is that of the last collection, and may be earlier work's.
				if full() {
					cancel(ErrMemory)
				}
			}
		})
	}
	return ctx, func() { cancel(nil); watcher.Wait() }
}

func runtimeBytes(name string) uint64 {
	sample := []metrics.Sample{{Name: name}}
	metrics.Read(sample)
	return sample[0].Value.Uint64()
}
