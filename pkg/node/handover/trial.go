package handover

import (
	"sync"
	"time"
)

// trial keeps a new plugin unready, so that Kubernetes keeps the old plugin's pod. The DaemonSet's
// minReadySeconds cannot do this: with a surge, the DaemonSet controller can lose that timer.
//
// A trial is not stored. After a crash the old plugin is active again, so a new trial begins.
type trial struct {
	length time.Duration

	mu       sync.Mutex
	required bool
	// started is zero until the clock of a required trial runs.
	started time.Time
}

// require makes the plugin unready until the clock has been started and has run out.
func (t *trial) require() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.required = t.length > 0
}

// restart starts the clock from zero. A trial that has ended stays so, because Kubernetes is
// already deleting the old pod.
func (t *trial) restart(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.started.IsZero() || now.Sub(t.started) < t.length {
		t.started = now
	}
}

// passed reports whether the plugin needs no trial, or has finished it.
func (t *trial) passed(now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return !t.required || !t.started.IsZero() && now.Sub(t.started) >= t.length
}
