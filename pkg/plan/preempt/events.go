package preempt

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/internal/reservation"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/why"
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

// objection says why nobody is evicted. A pod hears of each topic once, whichever pods and nodes the
// text names. The zero value is no news.
type objection struct{ topic, text string }

var (
	nodeIsComing      = objection{"provisioner", "the provisioner has a node on its way"}
	rateLimited       = objection{"rate", "the limit on evictions per minute is reached; it waits for its turn"}
	onlyAssumed       = objection{"assumed", "it would need a partition that is withdrawn, and the node does not say whether that would return"}
	beingDefragmented = objection{"cordon", "the node with the best room is being defragmented; it waits until that has ended"}
	othersFirst       = objection{"reserved", "it has no room outside the nodes that are reserved for other pods; it waits until they are released"}
)

func slowToEnd(node string) objection {
	return objection{"ending", "pods that are terminating on node " + node + " will make room"}
}

// whyNot puts the search's reason into words. reserved says that it has left out reserved nodes.
func whyNot(pod *corev1.Pod, reason *room.Reason, reserved bool) objection {
	if reserved && reason.Kind != room.LimitReached {
		return othersFirst
	}
	return objection{string(reason.Kind), why.NoEviction(reason, func(namespace string) bool { return namespace == pod.Namespace })}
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
	if len(victims) == 0 {
		return Event{WouldPreempt, pod, fmt.Sprintf("Dry run: would reserve node %s, where room is being made already", node)}
	}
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
