package room

import (
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// Answer has two ways to make room for a pod. Each has either a room or a reason.
type Answer struct {
	// Evict ends pods of lower priority.
	Evict   *Room   `json:"evict,omitempty"`
	NoEvict *Reason `json:"noEvict,omitempty"`
	// Move ends pods whose replacements fit elsewhere.
	Move   *Room   `json:"move,omitempty"`
	NoMove *Reason `json:"noMove,omitempty"`
}

// Room is a node on which a pod fits once some of the node's pods have ended.
type Room struct {
	Node string `json:"node"`
	// Pods must go, and none of them could stay. Victims are in the order of namespace and name. Pods that
	// move are in the order in which their replacements are placed, after all have ended and the pending
	// pod is in place. An eviction has none if pods that are ending already will make the room.
	Pods []Pod `json:"pods,omitempty"`
	// Ending are the pods that an eviction counts on besides: they are terminating, or another pod's victims.
	Ending []Pod `json:"-"`
	// Claims are what the pending pod gets.
	Claims []simulate.Claim `json:"claims,omitempty"`
	// Assumed says that it needs a withdrawn partition of which it is not known that it would return.
	Assumed bool `json:"assumed,omitempty"`
	// Limited says that the search reached its limit. The room is there, but there may be a cheaper one.
	Limited bool `json:"limited,omitempty"`
}

// GPUs returns the GPUs of a driver of which the pending pod gets all or a part, sorted.
func (r *Room) GPUs(driver string) []string { return gpusOf(r.Claims, driver) }

// Pod is a pod on a node.
type Pod struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid,omitempty"`
	Priority  int32     `json:"priority"`
	// Devices are what its claims have now.
	Devices []simulate.Device `json:"devices,omitempty"`
	// To is where its replacement fits; nil unless it moves.
	To *Place `json:"to,omitempty"`
}

// Place is a node, and the devices that a pod gets there.
type Place struct {
	Node    string            `json:"node"`
	Devices []simulate.Device `json:"devices,omitempty"`
}

// Reason says why there is no room of one kind.
type Reason struct {
	Kind ReasonKind `json:"kind"`
	// Node is where the pod fits, or where Pod is.
	Node string `json:"node,omitempty"`
	// Pod is one that is in the way, for kinds that have one. There may be others.
	Pod *Pod `json:"pod,omitempty"`
	// Obstacle is what keeps Pod in place, for [Budget] and [Unmovable].
	Obstacle simulate.Obstacle `json:"obstacle,omitzero"`
	// Problem is the planner's reason, for [Unschedulable] and [Doubtful].
	Problem string `json:"problem,omitempty"`
	// Room is where the pod fits, for [FitsAlready].
	Room *Room `json:"-"`
}

// ReasonKind is a kind of [Reason].
type ReasonKind string

// Reasons that concern the pending pod.
const (
	// FitsAlready is for a pod that fits on Node as it is.
	FitsAlready ReasonKind = "FitsAlready"
	// Ending is for a move that is not needed, as pods that are ending will make room on Node.
	Ending ReasonKind = "Ending"
	// Unschedulable is for a pod that no node can take, such as one with a missing claim.
	Unschedulable ReasonKind = "Unschedulable"
	// Doubtful is for a pod that kube-scheduler may not bind even if there is room.
	Doubtful ReasonKind = "Doubtful"
	// NeverPreempts is for a pod with preemptionPolicy Never. It does not apply to moves.
	NeverPreempts ReasonKind = "NeverPreempts"
	// NoNode is for a pod that would fit on no node even if all pods there ended.
	NoNode ReasonKind = "NoNode"
	// Promised is for a pod that would fit only in room on Node that is promised to another pending pod.
	Promised ReasonKind = "Promised"
	// LimitReached is for a search that ended early. There may be room.
	LimitReached ReasonKind = "LimitReached"
)

// Reasons that name a pod that is in the way.
const (
	// Priority is for a Pod whose priority is not lower than the pending pod's. It keeps no pod from a move.
	Priority ReasonKind = "Priority"
	// Budget is for a Pod that disruption budgets protect, alone or after the others that must go.
	Budget ReasonKind = "Budget"
	// Unmovable is for a Pod that may not be moved or, for a [simulate.Evictions.Obstacle], evicted.
	Unmovable ReasonKind = "Unmovable"
	// Kept is for a Pod that [Options.Keep] names, or whose replacement would tolerate the hold of its room.
	Kept ReasonKind = "Kept"
	// NoPlace is for a Pod that may be moved, but whose replacement does not fit, alone or with those of
	// the others that must go.
	NoPlace ReasonKind = "NoPlace"
)
