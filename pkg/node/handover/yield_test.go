package handover

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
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
				var competing sync.WaitGroup
				defer competing.Wait()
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
				competing.Go(func() { compete("next", test.next) })
				time.Sleep(waited)

				// The old process replaces itself, which takes a moment.
				if err := active.Close(); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Millisecond)
				competing.Go(func() { compete("old", test.old) })

				if got := <-winner; got != "next" {
					t.Errorf("in %s, the %s plugin gets the node after %s", name, got, waited)
				}
			})
		}
	}
}

func TestTheTrialRestartsWhenTheOldPluginTakesTheNodeBack(t *testing.T) {
	for takesBack, want := range map[bool]time.Duration{false: time.Minute, true: 100 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			h := New(Options{Dir: t.TempDir(), Trial: time.Minute})
			if err := os.WriteFile(h.lockFile(), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			h.registration.notify(true)
			h.trial.require()
			began := time.Now()
			go h.askToYield(ctx)

			time.Sleep(40*time.Second - time.Millisecond)
			if takesBack {
				if err := os.Chtimes(h.lockFile(), began, began); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Second)
			if h.trial.passed(began.Add(want-time.Second)) || !h.trial.passed(began.Add(want)) {
				t.Errorf("the trial does not end after %s", want)
			}
		})
	}
}

func TestAYieldInTheTrialIsTold(t *testing.T) {
	for _, inTrial := range []bool{false, true} {
		h := New(Options{Dir: t.TempDir(), Trial: time.Hour})
		if inTrial {
			h.trial.require()
		}
		ctx, end := context.WithCancelCause(t.Context())
		go wait.UntilWithContext(ctx, func(context.Context) {
			if conn, err := net.Dial("unix", h.yieldSocket()); err == nil {
				_ = conn.Close() // Nothing was written.
			}
		}, time.Millisecond)

		h.ServeYield(ctx, end)
		if err := context.Cause(ctx); !errors.Is(err, ErrYielded) || errors.Is(err, ErrYieldedInTrial) != inTrial {
			t.Errorf("in its trial: %t; it ends with %v", inTrial, err)
		}
	}
}
