//go:build linux && cgo

package inventory

import (
	"context"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"apportion.dev/apportion/pkg/gpu/release"
)

const (
	// letGoWithin is how long monitoring gets to close NVML. A reading that is under way must end first.
	letGoWithin = 3 * time.Second
	// A pause expires after ten seconds unless it is renewed. renewFor covers the longest rebind of a GPU,
	// and lets monitoring resume beside work that hangs.
	renewEvery = 3 * time.Second
	renewFor   = 35 * time.Second
)

// pauseHolders counts those who need each folder's pause, which is one file. Only the process that has the
// node's lock begins pauses.
var pauseHolders = struct {
	sync.Mutex
	of map[release.Folder]int
}{of: map[release.Folder]int{}}

// addPauseHolder adds a holder, or removes one with -1. It begins or renews the pause, or ends it after the last.
func addPauseHolder(folder release.Folder, count int) error {
	pauseHolders.Lock()
	defer pauseHolders.Unlock()
	pauseHolders.of[folder] += count

	switch {
	case count > 0:
		return folder.Pause()
	case pauseHolders.of[folder] == 0:
		return folder.Resume()
	}
	return nil
}

// WhilePaused calls f while Apportion's own monitoring has closed NVML. stillOpen is true if it has not
// done so in time. Pauses may overlap, and monitoring resumes after the last.
func WhilePaused(ctx context.Context, folder release.Folder, f func(stillOpen bool) error) error {
	if folder == "" {
		return f(false)
	}
	logger := klog.FromContext(ctx)

	err := addPauseHolder(folder, 1)
	defer func() {
		if err := addPauseHolder(folder, -1); err != nil {
			logger.Error(err, "Monitoring stays paused for some seconds")
		}
	}()
	if err != nil {
		return err
	}

	var renewing sync.WaitGroup
	defer renewing.Wait()
	working, done := context.WithTimeout(context.WithoutCancel(ctx), renewFor)
	defer done()
	renewing.Go(func() { renewPause(working, folder) })

	waiting, stopWaiting := context.WithTimeout(ctx, letGoWithin)
	defer stopWaiting()
	stillOpen := release.Free(waiting, string(folder))
	if stillOpen != nil {
		logger.Error(stillOpen, "The exporter or the plugin still has NVML open")
	}
	return f(stillOpen != nil)
}

func renewPause(ctx context.Context, folder release.Folder) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(renewEvery):
		}
		if err := folder.Pause(); err != nil {
			klog.FromContext(ctx).Error(err, "Monitoring may resume too early")
		}
	}
}
