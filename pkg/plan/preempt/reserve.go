package preempt

import (
	"cmp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/cordon"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// judge says whether a room is one to hold.
func (pl *plan) judge(pod *corev1.Pod, found *choice, reason *room.Reason) (_ objection, usable bool) {
	if found == nil {
		return whyNot(pod, reason), false
	}
	record := pl.records[found.Node]
	// Free room needs a hold only where another keeps the pod from it.
	closed := slices.ContainsFunc(record.Pods, func(h reservation.Pod) bool { return h.ClosesNode() || overlap(h.GPUs, found.gpus) })
	defragmenting, _ := cordon.Of(pl.nodes[found.Node], pl.Now) // One that cannot be read has no effect.
	switch {
	case found.free && !closed, len(found.gpus) == 0, len(record.Pods) == reservation.MaxPods:
		return objection{}, false
	case found.Assumed:
		return onlyAssumed, false
	case defragmenting != nil:
		return beingDefragmented, false
	}
	return objection{}, true
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(gpu string) bool { return slices.Contains(b, gpu) })
}

// hold adds a pod to the record of a node.
func (pl *plan) hold(q question, found *choice) {
	pod, record := q.pod, pl.records[found.Node]
	step := cmp.Or(pl.changes[found.Node], &Step{})
	record.Pods = slices.DeleteFunc(slices.Clone(record.Pods), func(h reservation.Pod) bool {
		if !q.takesOver || !pl.outranks(pod, h) || len(h.GPUs) > 0 && !overlap(h.GPUs, found.gpus) {
			return false
		}
		// That was not its fault, so it does not count. But its victims have paid for it once.
		record.Failures = withFailure(record.Failures, failureAfter(pl.Now, h, pl.pods[h.UID], h.Failures))
		step.Results, step.Events = append(step.Results, Superseded), append(step.Events, superseded(pl.pods[h.UID], found.Node))
		return true
	})
	record.Pods = append(record.Pods, found.into(reservation.Pod{
		Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, Workload: workloadOf(pod), Asks: asksOf(&pl.Input, pod), Failures: q.failure.Count,
		Since: pl.Now.UTC().Truncate(time.Second), Deadline: deadlineFor(pl.Now, slices.Concat(found.victims, found.awaited)),
	}, nil))
	if len(found.victims) == 0 {
		step.Events = append(step.Events, awaiting(pod, found.Node))
	}
	step.cost += cost(len(found.victims))
	pl.tokens.charge(pl.Now, cost(len(found.victims)))
	pl.records[found.Node], pl.changes[found.Node], pl.tookOver = record, step, q.takesOver
}

// pretend says what would be done: once for each node and set of victims.
func (pl *plan) pretend(pod *corev1.Pod, found *choice) {
	var topic strings.Builder
	topic.WriteString(found.Node)
	for _, victim := range found.victims {
		topic.WriteString(" " + string(victim.UID))
	}
	if !pl.once(topic.String(), wouldPreempt(pod, found.Node, found.victims)) {
		return
	}
	pl.tell.WouldEvict += len(found.victims)
	for _, victim := range found.victims {
		pl.tell.Events = append(pl.tell.Events, wouldBePreempted(victim, pod))
	}
}

// decline tells pods why nobody is evicted for them.
func (pl *plan) decline(pods []*corev1.Pod, o objection) {
	for _, pod := range pods {
		if o.text != "" {
			pl.once(o.topic, Event{NotPreempting, pod, "No pod is evicted for it: " + o.text})
		}
	}
}

// once adds an Event unless the pod has had one on its topic, or too many.
func (pl *plan) once(topic string, e Event) (added bool) {
	w := pl.waiting[e.Pod.UID]
	if slices.Contains(w.told, topic) || len(w.told) == maxTopics || len(pl.tell.Events) >= maxEvents {
		return false
	}
	w.told, pl.tell.Events = append(w.told, topic), append(pl.tell.Events, e)
	return true
}
