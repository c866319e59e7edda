// Package uptime tells the time by a node's boot, which no setting of its clock affects.
package uptime

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const bootIDFile = "/proc/sys/kernel/random/boot_id"

// Moment is a time that all processes of a node agree on.
type Moment struct {
	Boot   string        `json:"boot"`
	Uptime time.Duration `json:"uptime"`
}

// Clock converts between moments and this process's times. It stands still while the node is suspended.
type Clock struct {
	Boot string
	// Booted has a reading of the monotonic clock.
	Booted time.Time
}

// NodeClock returns the clock of the node's present boot.
func NodeClock() (Clock, error) {
	// A node that is itself a container shows its own boot only in its own /proc.
	id, err := os.ReadFile("/proc/1/root" + bootIDFile)
	if err != nil {
		id, err = os.ReadFile(bootIDFile)
	}

	var uptime unix.Timespec
	if err = errors.Join(err, unix.ClockGettime(unix.CLOCK_MONOTONIC, &uptime)); err != nil {
		return Clock{}, fmt.Errorf("identify this boot: %w", err)
	}
	return Clock{Boot: strings.TrimSpace(string(id)), Booted: time.Now().Add(-time.Duration(uptime.Nano()))}, nil
}

// Moment converts a time of this process.
func (c Clock) Moment(t time.Time) Moment { return Moment{c.Boot, t.Sub(c.Booted)} }

// Time converts a moment. One of an earlier boot counts as the start of this one.
func (c Clock) Time(m Moment) time.Time {
	if m.Boot != c.Boot {
		return c.Booted
	}
	return c.Booted.Add(m.Uptime)
}
