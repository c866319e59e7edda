package measure

import (
	"fmt"

	"apportion.dev/apportion/pkg/util/display"
)

// LimitFault says how a share's limit has failed its trial.
type LimitFault int

// The faults. LimitHolds is none.
const (
	LimitHolds LimitFault = iota
	NotTried
	RefusedWithin
	NotEnforced
	OtherFailure
)

// CheckLimit judges the report's two allocations, of which the first is within a share, and the second
// beyond it. The text says what has happened.
func (r *Report) CheckLimit(shareBytes uint64) (_ LimitFault, text string) {
	if len(r.Allocations) != 2 {
		return NotTried, fmt.Sprintf("the program tried %d allocations and was asked for 2", len(r.Allocations))
	}

	within, beyond := r.Allocations[0], r.Allocations[1]
	share, more := "a share of "+display.MiB(shareBytes), display.MiB(beyond.Bytes)+" more"
	got := share + " got " + display.MiB(within.Bytes)
	switch {
	case within.Error != nil:
		return RefusedWithin, fmt.Sprintf("%s was refused %s: %v", share, display.MiB(within.Bytes), within.Error)
	case beyond.Error == nil:
		return NotEnforced, got + " and then " + more + ": its limit is not enforced"
	case beyond.Error.Code != OutOfMemory:
		return OtherFailure, fmt.Sprintf("%s; %s failed, but not for lack of memory: %v", got, more, beyond.Error)
	}
	return LimitHolds, got + " and was refused " + more
}
