package watchdog

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyARoundThatHangsFailsTheProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w Watchdog
		after := func(d time.Duration, healthy bool) {
			t.Helper()
			time.Sleep(d)
			if err := w.Check(nil); (err == nil) != healthy {
				t.Errorf("after %s more: %v, want healthy = %t", d, err, healthy)
			}
		}
		after(time.Hour, true)
		end := w.Begin()
		after(9*time.Minute, true)
		after(2*time.Minute, false)
		end()
		after(time.Hour, true)
	})
}
