package prepare

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

// Arrived notes a call's arrival in its context. A [Preparer.Prepare] with that context fails if
// its claim is unprepared before Prepare gets to it: the kubelet has given up on the call, which
// may have been waiting for the API server.
func Arrived(ctx context.Context) context.Context {
	if _, ok := ctx.Value(arrival{}).(time.Time); ok {
		return ctx
	}
	return context.WithValue(ctx, arrival{}, time.Now())
}

type arrival struct{}

var errUnprepared = errors.New("the claim was unprepared while this call waited; it is not prepared")

// longestCall is longer than any call takes: the kubelet gives up on one after 45 seconds.
const longestCall = 10 * time.Minute

// unprepares are the times of the last calls to unprepare a claim.
type unprepares struct {
	mu   sync.Mutex
	last map[types.UID]time.Time
	// pruned is when old entries were last dropped.
	pruned time.Time
}

func (u *unprepares) note(uid types.UID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	if u.last == nil {
		u.last = map[types.UID]time.Time{}
	}
	if now.Sub(u.pruned) > time.Minute {
		u.pruned = now
		maps.DeleteFunc(u.last, func(_ types.UID, at time.Time) bool { return now.Sub(at) > longestCall })
	}
	u.last[uid] = now
}

// overtook says whether the claim was unprepared after the call with that context arrived.
func (u *unprepares) overtook(ctx context.Context, uid types.UID) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	arrived, _ := ctx.Value(arrival{}).(time.Time)
	return u.last[uid].After(arrived)
}

// Release unprepares a claim that nobody seems to want, if unwanted confirms it. No call for the
// claim is under way meanwhile, and one that arrives waits until Release is done. It returns
// whether the claim was unprepared. The kubelet may still unprepare it later.
func (p *Preparer) Release(ctx context.Context, uid types.UID, unwanted func(context.Context) (bool, error)) (bool, error) {
	started := time.Now()
	unlock, err := p.claims.lock(ctx, string(uid))
	if err != nil {
		return false, err
	}
	defer unlock()
	if yes, err := unwanted(ctx); err != nil || !yes {
		return false, err
	}
	return true, p.takeBack(ctx, uid, started)
}
