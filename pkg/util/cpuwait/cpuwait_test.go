//go:build linux

package cpuwait

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// begin starts work that is already old enough to count, and that ends with the test.
func begin(t *testing.T, g *Group, allowance time.Duration, spins bool) *Work {
	w := g.Add(allowance)
	w.added -= shortWait
	begun := make(chan struct{})
	go func() {
		w.Begin()
		defer w.End()
		close(begun)
		for spins && t.Context().Err() == nil {
			now()
		}
		<-t.Context().Done()
	}()

	<-begun
	return w
}

func await(t *testing.T, what string, waits func() bool, want bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); waits() != want; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%s: it waits for a CPU: %t", what, !want)
		}
	}
}

// A thread that runs is runnable, just as one that waits for a CPU.
func TestOnlyRunnableWorkWithinItsAllowanceWaits(t *testing.T) {
	if usageOf("/proc/self").ran == 0 {
		t.Skip("this kernel gives no scheduling figures")
	}

	var g Group
	blocked := begin(t, &g, time.Hour, false)
	await(t, "work that is blocked", blocked.Waits, false)

	spinning := begin(t, &g, 10*time.Millisecond, true)
	await(t, "work that spins", func() bool { return spinning.Waits() || spinning.before.ran == 0 }, false)
	await(t, "its allowance", func() bool {
		return usageOf(fmt.Sprint("/proc/self/task/", spinning.thread)).since(spinning.before) < spinning.allowance
	}, false)

	runnable := begin(t, &g, time.Hour, true)
	await(t, "work that is runnable", runnable.Waits, true)
	await(t, "the group", g.Waits, true)
	await(t, "newer work that is blocked", begin(t, &g, time.Hour, false).Waits, true)
	await(t, "older work beside it", func() bool { return blocked.Waits() || spinning.Waits() }, false)
}

func TestWorkThatPollsUsesUpItsAllowance(t *testing.T) {
	if usageOf("/proc/self").ran == 0 {
		t.Skip("this kernel gives no scheduling figures")
	}

	// The work is this test, which is runnable whenever it asks.
	w := new(Group).Add(100 * time.Millisecond)
	w.added -= shortWait
	w.Begin()
	defer w.End()
	// The kernel has no figures for a new thread until it first leaves its CPU.
	time.Sleep(time.Millisecond)
	if !w.Waits() {
		t.Fatal("it does not wait at first")
	}

	for range 250 {
		time.Sleep(time.Millisecond)
	}
	if w.Waits() {
		t.Error("it still waits for a CPU after 250 polls")
	}
}

func TestAProcessThatHasStoodStillDoesNotTakeThatForAHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The whole process stands still for ten minutes, at the first of twelve checks.
		freeze := sync.OnceFunc(func() { time.Sleep(10 * time.Minute) })
		waits := func() bool {
			freeze()
			return false
		}

		for _, test := range []struct {
			takes time.Duration
			ok    bool
		}{{10*time.Minute + 30*time.Second, true}, {59 * time.Second, true}, {61 * time.Second, false}} {
			if _, ok := Await(time.After(test.takes), 5*time.Second, waits, func(checks int) bool { return checks >= 12 }); ok != test.ok {
				t.Errorf("work of %s is in time: %t", test.takes, ok)
			}
		}
	})
}
