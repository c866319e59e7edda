package handover

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// The polls of a plugin that has waited for long are slow, unless it asks the other to yield.
func TestAPluginThatYieldsDoesNotGetTheNodeBack(t *testing.T) {
	listen := func() error { return nil }
	for name, test := range map[string]struct{ next, old Waiting }{
		"the next plugin polls eagerly":   {next: Waiting{Listen: listen, AskToYield: true}, old: Waiting{Listen: listen}},
		"the old plugin waits for a poll": {next: Waiting{Listen: listen}, old: Waiting{Listen: listen, HasYielded: true}},
	} {
		for waited := 20 * time.Second; waited < 21*time.Second; waited += 100 * time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				options := Options{Dir: t.TempDir()}
				active, err := New(options).Lock(ctx, Waiting{})
				if err != nil {
					t.Fatal(err)
				}

				winner := make(chan string, 2)
				compete := func(who string, waiting Waiting) {
					if lock, err := New(options).Lock(ctx, waiting); err == nil {
						winner <- who
						<-ctx.Done()
						_ = lock.Close() // The test is over.
					}
				}
				go compete("next", test.next)
				time.Sleep(waited)

				// The old process replaces itself, which takes a moment.
				if err := active.Close(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Millisecond)
				go compete("old", test.old)

				if got := <-winner; got != "next" {
					t.Errorf("in %s, the %s plugin gets the node after %s", name, got, waited)
				}
			})
		}
	}
}
