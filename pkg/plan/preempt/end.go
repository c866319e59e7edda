package preempt

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

const (
	// endPause keeps a pod from a second reservation while the cache shows it as it was.
	endPause = 5 * time.Second
	// vainPause keeps GPUs from being held again and again for a pod that gets no room.
	vainPause = 30 * time.Second
	// refusalPause is how long a pod whose eviction was refused is no victim. It also holds for a pod
	// whose toleration was refused, and for a node whose record was.
	refusalPause = 5 * time.Minute
)

// end is why an attempt is over. It has a message if it has failed.
type end struct {
	result  Result
	message string
}

// end takes the holds of some pods out of the record.
func (r *reserved) end(ends map[types.UID]end) ([]Step, error) {
	step := Step{pauses: map[types.UID]time.Duration{}}
	r.record.Pods = slices.DeleteFunc(r.record.Pods, func(h reservation.Pod) bool {
		e, ended := ends[h.UID]
		if !ended {
			return false
		}
		pod := r.named[h.UID]
		step.Results, step.pauses[h.UID] = append(step.Results, e.result), r.pauseAfter(pod, e)
		var failure reservation.Failure
		switch {
		case e.result == Expired && !r.offered[h.UID].IsZero():
			// kube-scheduler knows something that the planner does not, and other victims would not change it.
			failure = failureAfter(r.Now, h, pod, len(failurePauses)+1)
		case e.result != Bound && r.begun[h.UID] && (pod == nil || pod.Spec.NodeName == ""):
			failure = failureAfter(r.Now, h, pod, max(h.Failures, 0)+1)
		}
		if failure.Count > 0 {
			r.record.Failures = withFailure(r.record.Failures, failure)
		}
		if e.message != "" {
			step.Events = append(step.Events, failed(pod, r.Node.Name, e.message, failure))
		}
		return true
	})
	r.followHandover()
	return step.writing(r.Now, r.Node, r.record)
}

func (r *reserved) pauseAfter(pod *corev1.Pod, e end) time.Duration {
	switch {
	case pod == nil || !simulate.Pending(pod), e.result == Unneeded:
		return endPause
	case e.result != Refused:
		return vainPause
	case !r.intolerant[pod.UID]:
		return endPause // Other victims may do.
	}
	return refusalPause
}

// failureAfter is for a hold that ends in vain. pod is nil if it is gone.
func failureAfter(now time.Time, h reservation.Pod, pod *corev1.Pod, count int) reservation.Failure {
	f := reservation.Failure{Namespace: h.Namespace, Name: h.Name, UID: h.UID, Workload: h.Workload, Count: count, At: now.UTC().Truncate(time.Second), Owners: h.Owners, Since: h.Since}
	if f.Workload == "" && pod != nil {
		f.Workload = workloadOf(pod)
	}
	return f
}

// failureOf sums up the failures of a pod and its workload.
func failureOf(all []reservation.Failure, pod *corev1.Pod) reservation.Failure {
	sum := reservation.Failure{Namespace: pod.Namespace, UID: pod.UID, Workload: workloadOf(pod)}
	for _, f := range all {
		if sameWorkload(f, sum) {
			sum = merged(sum, f)
		}
	}
	return sum
}

func sameWorkload(a, b reservation.Failure) bool {
	return a.UID == b.UID || a.Namespace == b.Namespace && a.Workload != "" && a.Workload == b.Workload
}

// maxOwners bounds a failure, as a Node's annotations may have 256 KiB in all.
const maxOwners = 32

// merged adds what is known from another failure.
func merged(f, other reservation.Failure) reservation.Failure {
	if other.Count > f.Count || other.Count == f.Count && other.At.After(f.At) {
		f.Count, f.At = other.Count, other.At
	}
	if len(f.Owners) == 0 || len(other.Owners) > 0 && other.Since.Before(f.Since) {
		f.Since = other.Since
	}
	f.Owners = sortedSet(slices.Concat(f.Owners, other.Owners))
	return f
}

// withFailure replaces a workload's earlier failure, or else the oldest one if there are too many.
func withFailure(failures []reservation.Failure, f reservation.Failure) []reservation.Failure {
	failures = slices.DeleteFunc(slices.Clone(failures), func(old reservation.Failure) bool {
		same := sameWorkload(old, f)
		if same {
			f = merged(f, old)
		}
		return same
	})
	f.Owners = f.Owners[:min(len(f.Owners), maxOwners)]
	return append(failures[max(0, len(failures)+1-reservation.MaxPods):], f)
}

// maxErrors is how many writes to one pod may fail before that counts as a refusal.
const maxErrors = 8

// Failed is called for a step whose write failed or may have; refused says that the API server would
// answer the same again. The steps of Follow and Check that come after it are not taken.
func (p *Preemptor) Failed(now time.Time, step Step, err error, refused bool) {
	if refused && step.cost > 0 {
		p.shunned[step.Node.Name] = now.Add(refusalPause)
	}
	pod, w := cmp.Or(step.Evict, step.Tolerate), p.watches[step.Node.Name]
	if pod == nil || w == nil {
		return
	}
	if w.errors[pod.UID]++; !refused && w.errors[pod.UID] < maxErrors {
		return
	}
	if step.Tolerate != nil {
		w.intolerant[pod.UID] = true
		w.refusals[pod.UID] = fmt.Sprintf("the pod cannot be given a toleration: %v", err)
		return
	}
	p.spared[pod.UID] = now.Add(refusalPause)
	w.refusals[step.For.UID] = "the eviction of a pod of another namespace was refused"
	if pod.Namespace == step.For.Namespace {
		w.refusals[step.For.UID] = fmt.Sprintf("the eviction of pod %s was refused: %v", pod.Name, err)
	}
}
