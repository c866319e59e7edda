package preempt

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// change is a new reservation, or one that pods have joined.
type change struct {
	record reservation.Record
	step   Step
}

// judge says whether a room is one to reserve.
func (pl *plan) judge(s *search, pod *corev1.Pod, found *room.Room, reason *room.Reason) (_ objection, usable bool) {
	if found == nil {
		return whyNot(pod, reason, slices.Contains(slices.Collect(maps.Values(s.closed)), true)), false
	}
	fits := reason != nil
	// In a node that this plan has reserved, an earlier pod's victims may have left room for this one.
	reserved := reservation.Tainted(pl.nodes[found.Node]) || pl.changes[found.Node] != nil
	switch {
	case s.closed[found.Node], fits && !reserved, !fits && !hasDeviceOf(pl.options.DriverName, found):
		return objection{}, false
	case found.Assumed:
		return onlyAssumed, false
	case cordoned(&pl.Input, found.Node):
		return beingDefragmented, false
	case !fits && len(found.Pods) == 0 && timeToEnd(pl.Now, pl.endingOn(found.Node)) > maxGrace:
		return slowToEnd(found.Node), false
	}
	return objection{}, true
}

// endingOn returns the pods on a node that are giving up claims.
func (pl *plan) endingOn(node string) []*corev1.Pod {
	return slices.DeleteFunc(slices.Clone(pl.Pods), func(pod *corev1.Pod) bool {
		return pod.Spec.NodeName != node || !ending(pl.Now, pod) || len(simulate.ClaimNames(pod)) == 0
	})
}

// reserve adds a pod to the reservation of a node, and returns that.
func (pl *plan) reserve(pod *corev1.Pod, node string, victims []*corev1.Pod) reservation.Record {
	c := pl.changes[node]
	if c == nil {
		c = &change{record: pl.records[node]}
		pl.changes[node] = c
		if waiting := pl.waitingOn(node); len(waiting) == 0 || kindOf(waiting[0]) != kindOf(pod) {
			c.record = reservation.Record{Value: string(pod.UID), Failures: c.record.Failures}
			for _, other := range waiting {
				c.step.Results = append(c.step.Results, Superseded)
				c.step.Events = append(c.step.Events, superseded(other, node))
			}
		}
	}
	entry := reservation.Pod{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID, Failures: pl.failures[pod.UID].Count}
	for _, victim := range victims {
		entry.Victims = append(entry.Victims, victim.UID)
	}
	c.record.Pods = append(slices.Clip(c.record.Pods), entry)
	c.record.Deadline = later(c.record.Deadline, deadlineFor(pl.Now, append(pl.endingOn(node), victims...)))
	if len(victims) == 0 {
		c.step.Events = append(c.step.Events, awaiting(pod, node))
	}
	c.step.cost += cost(len(victims))
	pl.tokens.charge(pl.Now, cost(len(victims)))
	return c.record
}

// pretend says what would be done: once for each node and number of victims.
func (pl *plan) pretend(pod *corev1.Pod, node string, victims []*corev1.Pod) {
	if pl.once(fmt.Sprint(node, " ", len(victims)), wouldPreempt(pod, node, victims)) {
		pl.tell.WouldEvict += len(victims)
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
	if slices.Contains(w.told, topic) || len(w.told) == maxTopics || len(pl.tell.Events) == maxEvents {
		return false
	}
	w.told, pl.tell.Events = append(w.told, topic), append(pl.tell.Events, e)
	return true
}
