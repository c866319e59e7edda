// Package watchdog tells a liveness probe that a controller's loop is stuck.
package watchdog

import (
	"fmt"
	"net/http"
	"sync/atomic"
	"time"
)

// limit is far above what a round takes in a large cluster: a restart does not make one faster.
const limit = 10 * time.Minute

// Watchdog watches one loop. Its zero value is ready for use.
type Watchdog struct {
	began atomic.Pointer[time.Time]
}

// Begin notes the start of a round, and returns the function that notes its end.
func (w *Watchdog) Begin() (end func()) {
	w.began.Store(new(time.Now()))
	return func() { w.began.Store(nil) }
}

// Check fails while a round is overdue. An idle loop is healthy.
func (w *Watchdog) Check(*http.Request) error {
	if began := w.began.Load(); began != nil && time.Since(*began) > limit {
		return fmt.Errorf("the round that began at %s has not ended", began.Format(time.RFC3339))
	}
	return nil
}
