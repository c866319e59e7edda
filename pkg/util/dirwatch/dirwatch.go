// Package dirwatch says when the entries of a directory change.
package dirwatch

import (
	"context"
	"errors"

	"github.com/fsnotify/fsnotify"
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

// Start begins to watch a directory.
func Start(ctx context.Context, dir string) (Watch, error) {
	if events, given := ctx.Value(eventsKey{}).(<-chan fsnotify.Event); given {
		return Watch{Events: events, Close: func() error { return nil }}, nil
	}

	watcher, err := fsnotify.NewWatcher()
	if err != nil {
		return Watch{}, err
	}
	if err := watcher.Add(dir); err != nil {
		return Watch{}, errors.Join(err, watcher.Close())
	}
	return Watch{Events: watcher.Events, Errors: watcher.Errors, Close: watcher.Close}, nil
}
