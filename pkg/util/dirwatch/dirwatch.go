// Package dirwatch says when the entries of a directory change.
package dirwatch

import (
	"context"
	"os"
	"time"

	"github.com/fsnotify/fsnotify"
	"k8s.io/apimachinery/pkg/util/wait"
)

type eventsKey struct{}

// WithEvents has [Start] take its events from a channel. That is for tests in virtual time, whose clock
// inotify would stop.
func WithEvents(ctx context.Context, events <-chan fsnotify.Event) context.Context {
	return context.WithValue(ctx, eventsKey{}, events)
}

// Watch is the watch of one directory.
type Watch struct {
	Events <-chan fsnotify.Event
	Errors <-chan error
	// Close must be called.
	Close func() error
}

// Start begins to watch a directory. It polls if inotify has reached one of its limits, which all of
// root's processes on a node share.
func Start(ctx context.Context, dir string) (Watch, error) {
	if events, given := ctx.Value(eventsKey{}).(<-chan fsnotify.Event); given {
		return Watch{Events: events, Close: func() error { return nil }}, nil
	}

	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return poll(dir)
	}
	if err := watcher.Add(dir); err != nil {
		_ = watcher.Close() // It has watched nothing.
		return poll(dir)
	}
	return Watch{Events: watcher.Events, Errors: watcher.Errors, Close: watcher.Close}, nil
}

const pollInterval = 50 * time.Millisecond

// poll follows the directory's time, which changes with its entries. That time is coarse, so the look after
// a change reports one too: a second change may have got the same time.
func poll(dir string) (Watch, error) {
	last, err := os.Stat(dir)
	if err != nil {
		return Watch{}, err
	}

	ctx, stop := context.WithCancel(context.Background())
	events := make(chan fsnotify.Event, 1)
	changedBefore := true
	go wait.UntilWithContext(ctx, func(context.Context) {
		now, err := os.Stat(dir)
		changed := err == nil && !now.ModTime().Equal(last.ModTime())
		if changed {
			last = now
		}
		if (changed || changedBefore) && len(events) == 0 {
			events <- fsnotify.Event{}
		}
		changedBefore = changed
	}, pollInterval)

	return Watch{Events: events, Close: func() error {
		stop()
		return nil
	}}, nil
}
