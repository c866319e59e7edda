package preempt

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/simulate"
)

const (
	// endPause keeps a pod from a second reservation while the cache shows it as it was.
	endPause = 5 * time.Second
	// vainPause keeps a node from being tainted again and again for a pod that gets no room.
	vainPause = 30 * time.Second
	// refusalPause is how long a pod whose eviction was refused is no victim. It also holds for a pod
	// whose toleration was refused, and for a node whose taint was.
	refusalPause = 5 * time.Minute
)

// end is why an attempt is over. It has a message if it has failed.
type end struct {
	result  Result
	message string
}

// end takes pods out of the reservation, and ends it if no other pod waits.
func (r *reserved) end(ends map[types.UID]end) ([]Step, error) {
	step, record := Step{pauses: map[types.UID]time.Duration{}}, r.record
	record.Pods = nil
	for _, entry := range r.record.Pods {
		pod := r.named[entry.UID]
		e, ended := ends[entry.UID]
		switch {
		case ended:
		case len(ends) < len(r.waiting):
			record.Pods = append(record.Pods, entry)
			continue
		case pod != nil && pod.Spec.NodeName == r.Node.Name:
			e.result = Bound
		default:
			e.result = Unneeded
		}
		step.Results, step.pauses[entry.UID] = append(step.Results, e.result), r.pauseAfter(pod, e)
		var failure reservation.Failure
		if ended && r.begun[entry.UID] {
			failure = reservation.Failure{Namespace: entry.Namespace, Name: entry.Name, UID: entry.UID, Count: max(entry.Failures, 0) + 1, At: r.Now.UTC().Truncate(time.Second)}
			record.Failures = withFailure(record.Failures, failure)
		}
		if e.message != "" {
			step.Events = append(step.Events, failed(pod, r.Node.Name, e.message, failure))
		}
	}
	return step.writing(r.Node, record)
}

func (r *reserved) pauseAfter(pod *corev1.Pod, e end) time.Duration {
	switch {
	case pod == nil || !simulate.Pending(pod), e.result == Unneeded:
		return endPause
	case e.result != Refused:
		return vainPause
	case slices.Contains(pod.Spec.Tolerations, r.record.Toleration()):
		return endPause // Other victims may do.
	}
	return refusalPause
}

// withFailure replaces a pod's earlier failure, or else the oldest one if there are too many.
func withFailure(failures []reservation.Failure, f reservation.Failure) []reservation.Failure {
	failures = append(slices.DeleteFunc(slices.Clone(failures), func(old reservation.Failure) bool { return old.UID == f.UID }), f)
	return failures[max(0, len(failures)-reservation.MaxPods):]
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
		w.refusals[pod.UID] = fmt.Sprintf("the pod cannot be given a toleration: %v", err)
		return
	}
	p.spared[pod.UID] = now.Add(refusalPause)
	w.refusals[step.For.UID] = "the eviction of a pod of another namespace was refused"
	if pod.Namespace == step.For.Namespace {
		w.refusals[step.For.UID] = fmt.Sprintf("the eviction of pod %s was refused: %v", pod.Name, err)
	}
}
