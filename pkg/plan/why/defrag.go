package why

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/drivername"
)

// mayAdviseDefrag is false for a move that is no job for `apportion defrag`.
func (a *Answer) mayAdviseDefrag(move *room.Room) bool {
	if move == nil || move.Assumed || a.Manifest || a.withoutApportion {
		return false
	}
	return !slices.ContainsFunc(move.Pods, func(pod room.Pod) bool { return len(pod.Devices) == 0 })
}

// askDefrag makes the plan of `apportion defrag --pod` before that command is advised. It has rules that
// the search for room lacks: for example, no replacement gets a later alternative of its claim.
// A limit of 0 is none.
func (a *Answer) askDefrag(ctx context.Context, in *simulate.Input, pod *corev1.Pod, limit time.Duration) {
	if !a.mayAdviseDefrag(a.Room.Move) {
		return
	}
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	var options defrag.Options
	if names := drivername.Installed(in.Classes); len(names) == 1 {
		options.DriverName = names[0]
	}
	_, err := defrag.MakeFor(ctx, in, pod, options)
	a.defragRefuses = err != nil
	if _, noRoom := errors.AsType[*defrag.NoRoomError](err); err != nil && !noRoom {
		a.SearchError = err.Error()
	}
}
