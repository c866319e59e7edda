package inventory

import "sync"

// slowMutex is a lock that may be held while time passes. Its waiters get it in their order, and unlike
// those of a [sync.Mutex], they do not stop the clock of testing/synctest. Its zero value is ready for use.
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
