package preempt

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/room"
)

// Event is something that a pod is told. It names no object of another namespace.
type Event struct {
	Reason  Reason
	Pod     *corev1.Pod
	Message string
}

// Reason is the reason of a Kubernetes Event.
type Reason string

// The reasons; docs/guides/making-room.md explains them. Only PreemptionFailed is a warning.
const (
	Preempting       Reason = "Preempting"
	Preempted        Reason = "Preempted"
	WouldPreempt     Reason = "WouldPreempt"
	NotPreempting    Reason = "NotPreempting"
	PreemptionFailed Reason = "PreemptionFailed"
)

// Why nobody is evicted although there may be victims.
const (
	nodeIsComing      = "the provisioner has a node on its way"
	rateLimited       = "the limit on evictions per minute is reached; it waits for its turn"
	onlyAssumed       = "it would need a partition that is withdrawn, and its node does not say whether that would return"
	beingDefragmented = "its node is being defragmented; it waits until that has ended"
)

func slowToEnd(node string) string {
	return "pods that are terminating on node " + node + " will make room"
}

// whyNot puts the search's reason into words. reserved says that it has left out reserved nodes.
func whyNot(pod *corev1.Pod, reason *room.Reason, reserved bool) string {
	other := "a pod of another namespace"
	if reason.Pod != nil && reason.Pod.Namespace == pod.Namespace {
		other = "pod " + reason.Pod.Name
	}
	var text string
	switch reason.Kind {
	case room.Priority:
		text = "pods of equal or higher priority are in its way"
	case room.Budget:
		text = "a disruption budget protects " + other
	case room.Unmovable, room.Kept:
		text = other + " is in its way and cannot be evicted"
	case room.Promised:
		text = "the only room is promised to another pod"
	case room.LimitReached:
		text = "the search for victims reached its limit"
	default:
		text = "it would not fit on any node even without the pods there"
	}
	if reserved {
		text += ", not counting nodes that are reserved for other pods"
	}
	return text
}

// describe counts victims, and names those of the pod's namespace.
func describe(pod *corev1.Pod, victims []*corev1.Pod) string {
	text := fmt.Sprintf("%d pods of lower priority", len(victims))
	if len(victims) == 1 {
		text = "1 pod of lower priority"
	}
	var own []string
	for _, victim := range victims {
		if victim.Namespace == pod.Namespace {
			own = append(own, victim.Name)
		}
	}
	if len(own) > 0 {
		text += " (in this namespace: " + display.Some(own, 3) + ")"
	}
	return text
}

func preempting(pod *corev1.Pod, node string, victims []*corev1.Pod) Event {
	return Event{Preempting, pod, fmt.Sprintf("Reserved node %s and evicted %s", node, describe(pod, victims))}
}

func awaiting(pod *corev1.Pod, node string) Event {
	return Event{Preempting, pod, fmt.Sprintf("Reserved node %s, where room is being made already", node)}
}

func wouldPreempt(pod *corev1.Pod, node string, victims []*corev1.Pod) Event {
	return Event{WouldPreempt, pod, fmt.Sprintf("Dry run: would reserve node %s and evict %s", node, describe(pod, victims))}
}

func preempted(victim, pod *corev1.Pod) Event {
	other := "a pod of another namespace"
	if pod.Namespace == victim.Namespace {
		other = "pod " + pod.Name
	}
	return Event{Preempted, victim, fmt.Sprintf("Evicted from node %s to make room for %s with priority %d; its own is %d",
		victim.Spec.NodeName, other, corehelpers.PodPriority(pod), corehelpers.PodPriority(victim))}
}

func superseded(pod *corev1.Pod, node string) Event {
	return Event{NotPreempting, pod, "Node " + node + " is now reserved for a pod of higher priority"}
}

// failed has the pause first, as a long message is cut off.
func failed(pod *corev1.Pod, node, why string, f reservation.Failure) Event {
	pause := ""
	if until, ever := pausedUntil(f); !ever {
		pause = fmt.Sprintf("Pods were evicted in vain %d times, so no more will be. ", f.Count)
	} else if f.Count > 0 {
		pause = fmt.Sprintf("Pods were evicted in vain, so no more will be for %s. ", until.Sub(f.At))
	}
	return Event{PreemptionFailed, pod, fmt.Sprintf("%sNode %s is no longer reserved for it: %s", pause, node, why)}
}
