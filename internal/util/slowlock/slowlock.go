// Package slowlock has a lock that may be held while time passes. Its waiters get it in their order,
// and unlike those of a [sync.Mutex], they do not stop the clock of testing/synctest.
package slowlock

import "sync"

// Mutex is ready for use as its zero value.
type Mutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until nobody else holds the lock.
func (m *Mutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock undoes Lock.
func (m *Mutex) Unlock() { <-m.held }
