package defrag

import (
	"slices"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// Options limit a plan.
type Options struct {
	// DriverName is the name of the DRA driver; Apportion's own if empty.
	DriverName string
	// MaxMoves is how many moves a plan may have; 0 for any number.
	MaxMoves int
	// Nodes are the nodes from which pods may be moved, and Namespaces those of the pods; empty for
	// all. Pods may go to any node.
	Nodes, Namespaces []string
	// WholeOnly plans no moves for large partitions.
	WholeOnly bool
	// Jobs allows moving the pods of Jobs, whose work so far is lost.
	Jobs bool
	// Critical, Groups and LocalData are as in [simulate.MoveRules].
	Critical, Groups, LocalData bool
}

// Plan is the moves that gain something, in the order in which they work.
type Plan struct {
	Before Totals `json:"before"`
	After  Totals `json:"after"`
	Steps  []Step `json:"steps"`
	// Blocked are the GPUs that stay partly used, each with what keeps it so.
	Blocked []Blocked `json:"blocked,omitempty"`
	// Incomplete says that the search reached its limit, so that more may be possible.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Totals count what a new pod could get. Devices that are tainted, or on a node that is cordoned or
// not ready, do not count.
type Totals struct {
	// FreeGPUs are the GPUs of which nothing is held.
	FreeGPUs int `json:"freeGPUs"`
	// LargePartitions is how many partitions of half a GPU or more can be created on the other GPUs.
	LargePartitions int `json:"largePartitions"`
}

// Step is moves that gain something only together.
type Step struct {
	Gains []Gain `json:"gains"`
	// For is the pod that the step makes room for, in a plan of [MakeFor].
	For *Room `json:"for,omitempty"`
	// Uses are the GPUs that are free before the step and in use after it. A step without For frees more.
	Uses  []GPU  `json:"uses,omitempty"`
	Moves []Move `json:"moves"`
}

// Room is a pending pod, and the node on which it fits after a step.
type Room struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid,omitempty"`
	Node      string    `json:"node"`
}

// GPU names a physical GPU.
type GPU struct {
	Node string `json:"node"`
	// Name is the name of the device that is the whole GPU.
	Name string `json:"name"`
}

func (g GPU) String() string { return g.Node + "/" + g.Name }

// Gain is a GPU that becomes free, or gets room for a large partition.
type Gain struct {
	GPU     GPU    `json:"gpu"`
	Product string `json:"product,omitempty"`
	// Profile is that of the largest partition that then fits; empty if the whole GPU is free.
	Profile string `json:"profile,omitempty"`
}

// Move is the eviction of a pod whose controller will replace it. A pod that moves twice has its
// present name both times.
type Move struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid,omitempty"`
	From      Place     `json:"from"`
	// To is what the replacement gets while all other GPUs are closed to it.
	To Place `json:"to"`
	// AfterEnd says that To must stay closed too, until the evicted pod has ended.
	AfterEnd bool `json:"afterEnd,omitempty"`
	// Downtime says that its controller has no other pod that is ready.
	Downtime bool `json:"downtime,omitempty"`
}

// Place is a node and the devices that a pod has there.
type Place struct {
	Node    string            `json:"node"`
	Devices []simulate.Device `json:"devices"`
}

// GPUs returns the GPUs of its devices, each once.
func (p Place) GPUs() (gpus []GPU) {
	for _, d := range p.Devices {
		if gpu := (GPU{p.Node, deviceset.GPUOf(d.Device)}); !slices.Contains(gpus, gpu) {
			gpus = append(gpus, gpu)
		}
	}
	return gpus
}

// Blocked is a GPU that a plan does not free.
type Blocked struct {
	GPU GPU `json:"gpu"`
	// Pod is one that is in the way, as "namespace/name"; empty if the obstacle is not one pod's.
	Pod      string            `json:"pod,omitempty"`
	Obstacle simulate.Obstacle `json:"obstacle"`
}

// Kinds of obstacles in addition to those of package simulate.
const (
	// ObstacleNoRoom is for pods that may be moved, but for which no room was found.
	ObstacleNoRoom simulate.ObstacleKind = "NoRoom"
	// ObstacleSpreads is for a pod that spreads, and has room only beside another one that does.
	ObstacleSpreads simulate.ObstacleKind = "Spreads"
	// ObstacleMaxMoves is for more pods than [Options.MaxMoves] leaves moves for.
	ObstacleMaxMoves simulate.ObstacleKind = "MaxMoves"
	// ObstacleNotSelected is for a pod outside [Options.Nodes] or [Options.Namespaces].
	ObstacleNotSelected simulate.ObstacleKind = "NotSelected"
	// ObstacleTolerates is for a pod with a claim that tolerates the taint that would steer it.
	ObstacleTolerates simulate.ObstacleKind = "ToleratesCordon"
	// ObstacleNoPod is for a claim that is allocated and has no running pod.
	ObstacleNoPod simulate.ObstacleKind = "NoPod"
	// ObstacleNoReplacement is for a pod whose replacement could not be scheduled; the name says why.
	ObstacleNoReplacement simulate.ObstacleKind = "NoReplacement"
)

// Describe is a clause about what keeps a pod or a GPU as it is, for obstacles of either package.
func Describe(o simulate.Obstacle) string {
	switch o.Kind {
	case ObstacleNoRoom:
		return "no room was found elsewhere"
	case ObstacleSpreads:
		return "it is kept apart from other pods that spread"
	case ObstacleMaxMoves:
		return "it would take more moves than are allowed"
	case ObstacleNotSelected:
		return "its node or namespace is not selected"
	case ObstacleTolerates:
		return "ResourceClaim " + o.Name + " tolerates every taint, so defrag cannot control which GPU the claim gets"
	case ObstacleNoPod:
		return "ResourceClaim " + o.Name + " holds it without a running pod"
	case ObstacleNoReplacement:
		return "its replacement could not be scheduled: " + o.Name
	}
	return o.String()
}

// Moves is the number of moves in all steps.
func (p *Plan) Moves() (n int) {
	for _, step := range p.Steps {
		n += len(step.Moves)
	}
	return n
}
