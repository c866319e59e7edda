package defrag

import (
	"k8s.io/apimachinery/pkg/types"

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
	// Jobs allows moving the pods of Jobs, whose work so far is lost.
	Jobs bool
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
	// Uses are the GPUs that are free before the step and in use after it. A step frees more.
	Uses  []GPU  `json:"uses,omitempty"`
	Moves []Move `json:"moves"`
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
}

// Place is a node and the devices that a pod has there.
type Place struct {
	Node    string            `json:"node"`
	Devices []simulate.Device `json:"devices"`
}

// Blocked is a GPU that a plan does not free.
type Blocked struct {
	GPU GPU `json:"gpu"`
}

// Moves is the number of moves in all steps.
func (p *Plan) Moves() (n int) {
	for _, step := range p.Steps {
		n += len(step.Moves)
	}
	return n
}
