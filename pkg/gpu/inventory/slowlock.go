package inventory

import "sync"

// slowMutex is ready for use as its zero value.
type slowMutex struct {
	once sync.Once
	held chan struct{}
}

// Lock waits until nobody else holds the lock.
func (m *slowMutex) Lock() {
	m.once.Do(func() { m.held = make(chan struct{}, 1) })
	m.held <- struct{}{}
}

// Unlock undoes Lock.
func (m *slowMutex) Unlock() { <-m.held }
