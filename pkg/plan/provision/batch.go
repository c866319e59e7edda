package provision

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// A batch ends when no pod has arrived for batchIdle, or after batchMost.
	batchIdle = time.Second
	batchMost = 10 * time.Second
	// retryInterval is how often pods that are still waiting are planned for again, and
	// consolidateInterval is the longest time between checks for nodes to consolidate.
	retryInterval       = 10 * time.Second
	consolidateInterval = time.Minute
)

// batch gathers pods, as those that are planned together are packed better.
type batch struct {
	seen map[types.UID]bool
	// first and last are when the first and last pod arrived since the last plan, zero if none did.
	first, last time.Time
	planned     time.Time
	// again says that pods may have lost their NodeClaim.
	again bool
}

// NextPlan is when [Provisioner.Plan] is due, given the pods that wait; zero if it is not.
func (p *Provisioner) NextPlan(now time.Time, waiting []*corev1.Pod) time.Time {
	b, seen := &p.batch, map[types.UID]bool{}
	for _, pod := range waiting {
		seen[pod.UID] = true
		if !b.seen[pod.UID] {
			if b.last = now; b.first.IsZero() {
				b.first = now
			}
		}
	}
	b.seen = seen
	switch {
	case len(p.unserved(waiting)) == 0:
		b.first, b.again = time.Time{}, false
		if p.options.Consolidate {
			return b.planned.Add(min(consolidateInterval, max(batchIdle, p.options.ConsolidateAfter)))
		}
		return time.Time{}
	case !b.first.IsZero():
		return b.first.Add(min(b.last.Sub(b.first)+batchIdle, batchMost))
	case b.again:
		return b.planned.Add(batchIdle)
	}
	return b.planned.Add(retryInterval)
}
