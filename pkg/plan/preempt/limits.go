package preempt

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/protocol/reservation"
)

// The time that a hold has: evictTime, the grace period of the pods that must end, and bindTime.
const (
	evictTime = 30 * time.Second
	// bindTime covers the deallocation of claims, the return of partitions and kube-scheduler's back-off.
	// A pod that is still terminating this long after its grace period is no longer waited for.
	bindTime = time.Minute
	// maxGrace is the longest grace period for which a whole node is closed.
	maxGrace = 10 * time.Minute
	// patience is how long a pod waits for pods that are ending anyway, if evictions would be quicker.
	patience = time.Minute
	// forever keeps a grace period from overflowing.
	forever = 10 * 365 * 24 * time.Hour
)

// failureTime is how long a failure counts for a workload after its pod has gone.
const failureTime = time.Hour

// failurePauses are how long a workload waits after pods were evicted for it in vain, the first time and the
// second. After the third, nobody is evicted for it.
var failurePauses = []time.Duration{time.Minute, 5 * time.Minute}

// pausedUntil is when a pod may preempt again after its last failure, if it ever may.
func pausedUntil(f reservation.Failure) (until time.Time, ever bool) {
	if f.Count > len(failurePauses) {
		return time.Time{}, false
	}
	if f.Count <= 0 {
		return time.Time{}, true
	}
	return f.At.Add(failurePauses[f.Count-1]), true
}

// timeToEnd is how long the slowest of some pods may take to end, once it is evicted.
func timeToEnd(now time.Time, pods []*corev1.Pod) (longest time.Duration) {
	for _, pod := range pods {
		seconds := ptr.Deref(pod.Spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
		grace := time.Duration(min(seconds, int64(forever/time.Second))) * time.Second
		if pod.DeletionTimestamp != nil {
			grace = pod.DeletionTimestamp.Sub(now)
		}
		longest = max(longest, grace)
	}
	return longest
}

// deadlineFor is the end of a hold that waits for some pods to end.
func deadlineFor(now time.Time, pods []*corev1.Pod) time.Time {
	return now.Add(evictTime + min(timeToEnd(now, pods), forever) + bindTime).UTC().Truncate(time.Second)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// limiter is a token bucket that holds a minute's evictions. It admits a set of victims whole, before
// the node is reserved. A set that is larger than the bucket waits until that is full, and leaves a
// debt, which the limiter of golang.org/x/time cannot do.
type limiter struct {
	perMinute int
	// full is when the bucket is full again.
	full time.Time
}

// cost is what a reservation takes from the bucket. A hold without victims is not for free either.
func cost(victims int) int { return max(1, victims) }

func (l limiter) worth(evictions int) time.Duration {
	return time.Minute * time.Duration(evictions) / time.Duration(max(l.perMinute, 1))
}

// ready is the earliest time for a number of evictions.
func (l limiter) ready(evictions int) time.Time {
	return l.full.Add(min(l.worth(evictions), time.Minute) - time.Minute)
}

func (l *limiter) charge(now time.Time, evictions int) {
	l.full = later(l.full, now).Add(l.worth(evictions))
}
