package diagnosis

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// Cause is the kind of an obstacle.
type Cause string

// The causes of obstacles.
const (
	// InUse is for a place with devices that would do, of which too few can be had.
	InUse Cause = "notEnoughDevices"
	// NoMatch is for one with devices, of which none would do even if it were free.
	NoMatch Cause = "noMatchingDevice"
	// NoDevices is for one without GPUs, and without devices of the request's class.
	NoDevices Cause = "noDevices"
	// Unpublished is for a node whose driver has published only some of its slices.
	Unpublished Cause = "incompletePool"
	// Resources is for CPU, memory and whatever else is in a node's allocatable.
	Resources Cause = "resources"
	Deleted   Cause = "deleted"
	Cordoned  Cause = "cordoned"
	Tainted   Cause = "taint"
	// Labels is for the pod's node selector and node affinity.
	Labels Cause = "labels"
	// Undecided is for a search that was too long. The pod may fit.
	Undecided Cause = "undecided"
	// Other has only a Detail: ports, volumes, rules between pods, limits of pools, errors.
	Other Cause = "other"
)

// Obstacle is what keeps a pod off a place.
type Obstacle struct {
	Cause Cause `json:"cause"`
	// Taint is set for Tainted, as key=value:effect.
	Taint string `json:"taint,omitempty"`
	// Only says that a node would take the pod without this taint, its cordon, or the pod's selectors.
	Only bool `json:"-"`
	// Devices is set for InUse, NoMatch and NoDevices.
	Devices *Devices `json:"devices,omitempty"`
	// Shortage is set for Resources, and for InUse if that is short as well.
	Shortage *Shortage `json:"shortage,omitempty"`
	// Detail is the planner's own words, where they are plain.
	Detail string `json:"detail,omitempty"`
}

// Shortage is a resource of which too little is left.
type Shortage struct {
	Resource corev1.ResourceName `json:"resource"`
	Wanted   resource.Quantity   `json:"wanted"`
	Left     resource.Quantity   `json:"left"`
	Total    resource.Quantity   `json:"total"`
}

// State is what a GPU, or another device, is to a request.
type State string

// The states of a GPU that would do if it were free and had no taint.
const (
	Free        State = "free"
	HeldWhole   State = "heldWhole"
	Shared      State = "shared"
	Partitioned State = "partitioned"
	// NoShareLeft is for one that has as many shares, or replicas, as it allows.
	NoShareLeft State = "noShareLeft"
	Unhealthy   State = "unhealthy"
	// Fenced is for one that a device plugin may hand out, or that a pod holds without a claim.
	Fenced State = "fenced"
	// NotReady is for one whose node cannot prepare claims now.
	NotReady State = "notReady"
	// NotAnswering is for one whose NVIDIA driver hangs.
	NotAnswering State = "notAnswering"
	// PartitionsRefused is for one on which the NVIDIA driver has refused to create partitions.
	PartitionsRefused State = "partitionsRefused"
	// BeingEmptied is for one that "apportion defrag" keeps new claims from.
	BeingEmptied State = "beingEmptied"
	// OutOfService is for one that an administrator has taken out.
	OutOfService State = "outOfService"
	OtherTaint   State = "tainted"
)

// The states of a GPU that would never do.
const (
	TooSmall      State = "tooSmall"
	NotSelected   State = "notSelected"
	SelectorFails State = "selectorFails"
	// OnlyWhole and OnlyPartitions are for one of which the request's class selects nothing, and that
	// is offered in only one way; OtherClass is for any other.
	OnlyWhole      State = "onlyWhole"
	OnlyPartitions State = "onlyPartitions"
	OtherClass     State = "otherClass"
)

// Suits says whether a device in this state would do if it were free and had no taint.
func (s State) Suits() bool {
	return s != TooSmall && s != NotSelected && s != SelectorFails && s != OnlyWhole && s != OnlyPartitions && s != OtherClass
}

// Together is [Devices.Request] where each request could be met, but not all of them at once.
const Together = -1

// Devices are the GPUs of a place, or else its devices of a request's class, as that request finds them.
type Devices struct {
	// Request is the position of the first request that cannot be met, or [Together].
	Request int `json:"request"`
	// Type is GPU or OtherDevice.
	Type DeviceType `json:"type"`
	// States counts physical devices: a GPU with its partitions is one.
	States map[State]int `json:"states,omitempty"`
	// Products are those of the GPUs that do not suit, and Memory is the most that one of their devices
	// of the request's class has, in bytes.
	Products []string `json:"products,omitempty"`
	Memory   int64    `json:"memory,omitempty"`
	// Replicas is true if some of the GPUs that do not suit are divided into replicas, and ReplicasOnMIG
	// if such a GPU supports MIG.
	Replicas      bool `json:"replicas,omitempty"`
	ReplicasOnMIG bool `json:"replicasOnMIG,omitempty"`
	// Renamed is true if such replicas are served as nvidia.com/gpu.shared.
	Renamed bool `json:"renamed,omitempty"`
	// WithoutClaim is how many of the GPUs in state Fenced are used by a pod without a claim.
	WithoutClaim int `json:"withoutClaim,omitempty"`
	// NotReady are the reasons, as a GPUNode names them, for which the node withholds GPUs. They are sorted.
	NotReady []string `json:"notReady,omitempty"`
	// Taint is the first of the devices in state OtherTaint.
	Taint string `json:"taint,omitempty"`
	// Wanted is how many devices the request needs, and it gets at most Possible. Both are 0 for a prioritized
	// list, and for several requests together.
	Wanted   int `json:"wanted,omitempty"`
	Possible int `json:"possible,omitempty"`
	// Constraint is set if there would be enough without it.
	Constraint *Constraint `json:"constraint,omitempty"`
	// Misalignment is set if only a matchAttribute between several requests is in the way.
	Misalignment *Misalignment `json:"misalignment,omitempty"`
	Left         Left          `json:"left,omitzero"`
}

// Misalignment says why the devices of several requests do not have the same value of an attribute.
type Misalignment struct {
	Kind      MisalignmentKind               `json:"kind"`
	Attribute resourceapi.FullyQualifiedName `json:"attribute"`
	// Class is that of the request whose devices lack the attribute.
	Class string `json:"class,omitempty"`
	// Instead is a standard attribute by which the devices would match, if there is one.
	Instead resourceapi.FullyQualifiedName `json:"instead,omitempty"`
}

// MisalignmentKind is the kind of a [Misalignment].
type MisalignmentKind string

// The kinds of misalignments.
const (
	AttributeMissing MisalignmentKind = "attributeMissing"
	NoCommonValue    MisalignmentKind = "noCommonValue"
	// MatchesTaken is for devices that would match, of which too few are left.
	MatchesTaken MisalignmentKind = "matchesTaken"
	// LayoutUnknown is for an instance type of which it is not known where its GPUs are.
	LayoutUnknown MisalignmentKind = "layoutUnknown"
)

// Left is what remains of the GPUs that suit a request and have no taint.
type Left struct {
	// Share is the most memory that a further share could have, in bytes.
	Share int64 `json:"share,omitempty"`
	// Partition is the largest one that there is room for.
	Partition Offer `json:"partition,omitzero"`
	// GPUs is the sum of the unused fractions of those that are partly used.
	GPUs float64 `json:"gpus,omitempty"`
}
