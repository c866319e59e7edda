package service

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// trimMemory returns garbage to the kernel until ctx ends. Go keeps room for the heap to grow
// into, which a program that is idle most of the time has no use for.
func trimMemory(ctx context.Context) {
	const interval, worthwhileBytes = 10 * time.Second, 1 << 20
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	for trimmedAt := uint64(0); ; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(interval):
		}
		if metrics.Read(allocated); allocated[0].Value.Uint64()-trimmedAt >= worthwhileBytes {
			trimmedAt = allocated[0].Value.Uint64()
			debug.FreeOSMemory()
		}
	}
}
