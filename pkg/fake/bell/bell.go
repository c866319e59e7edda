// Package bell tells many waiters in a process that a file changed.
package bell

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/fsnotify/fsnotify"
)

// Bell rings when a file is changed or replaced. Its users share one watcher, because the
// kernel allows each user only a few.
type Bell struct {
	mu      sync.Mutex
	users   int
	watcher *fsnotify.Watcher
	// ended is closed when nobody reads the watcher any more.
	ended chan struct{}
	// next is closed at the next change.
	next chan struct{}
}

// Join makes the caller a user, until it calls Leave. All users must name the same file.
func (b *Bell) Join(file string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.users == 0 {
		watcher, err := fsnotify.NewWatcher()
		if err == nil {
			if err = watcher.Add(filepath.Dir(file)); err != nil {
				err = errors.Join(err, watcher.Close())
			}
		}
		if err != nil {
			return fmt.Errorf("watch %s: %w", file, err)
		}
		b.watcher, b.ended, b.next = watcher, make(chan struct{}), make(chan struct{})
		go b.ring(watcher, file, b.ended)
	}
	b.users++
	return nil
}

// ring passes changes on until the watcher is closed.
func (b *Bell) ring(watcher *fsnotify.Watcher, file string, ended chan<- struct{}) {
	defer close(ended)
	for {
		var open bool
		var event fsnotify.Event
		select {
		case event, open = <-watcher.Events:
			if open && event.Name != file {
				continue
			}
		case _, open = <-watcher.Errors:
		}
		if !open {
			return
		}
		b.mu.Lock()
		close(b.next)
		b.next = make(chan struct{})
		b.mu.Unlock()
	}
}

// Next is closed at the next change. The caller must be a user.
func (b *Bell) Next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.next
}

// Leave undoes one Join. After the last one nothing watches the file.
func (b *Bell) Leave() error {
	b.mu.Lock()
	b.users--
	last, watcher, ended := b.users == 0, b.watcher, b.ended
	b.mu.Unlock()
	if !last {
		return nil
	}
	err := watcher.Close()
	<-ended
	return err
}
