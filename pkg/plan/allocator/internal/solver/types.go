package solver

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator/internal/fit"
)

// TemplateSlice is a ResourceSlice without names, generation and node.
type TemplateSlice struct {
	// Devices and SharedCounters are as in ResourceSliceSpec, where a slice has one or the other.
	Devices        []resourceapi.Device     `json:"devices,omitempty"`
	SharedCounters []resourceapi.CounterSet `json:"sharedCounters,omitempty"`
}

// Binding says that devices will have the same value of an attribute. Only
// matchAttribute can use it: selectors see a device without the attribute.
type Binding struct {
	// Attribute is the attribute's full name ("resource.kubernetes.io/pcieRoot").
	Attribute resourceapi.FullyQualifiedName `json:"attribute"`
	// Devices are names of devices of the template.
	Devices []string `json:"devices"`
}

// Device is one device of a pool. It must not be changed.
type Device struct {
	// ID names the device. The pool of a template without a pool name is empty.
	ID schedulerapi.DeviceID
	// Template says that the device belongs to a [Template].
	Template bool
	// NodeName is the one node that has the device, empty if there are several or if the device
	// belongs to a template.
	NodeName string
	// NodeSelector selects the nodes that reach the device. It is nil if NodeName is
	// set, if all nodes reach it, and for templates.
	NodeSelector *corev1.NodeSelector
	// BindsToNode is as published.
	BindsToNode bool

	spec    *resourceapi.Device
	pool    *pool
	index   int // in pool.devices
	content *fit.Content
	// shared says that the device allows multiple allocations. Its capacities are
	// ordered by name.
	shared     bool
	capacities []fit.Capacity
	// consumes says that the device names counter sets, even if it takes nothing from them.
	// charges is what it takes of the pool's counters.
	consumes bool
	charges  []charge
	reach    reach
}

// Choice is one device, or a share of one, for one request.
type Choice struct {
	// Claim and Request are positions in the claims given to [Compile] and in the
	// claim's requests.
	Claim, Request int
	// Subrequest is the position of the alternative in firstAvailable, -1 for a request
	// without alternatives.
	Subrequest int
	// RequestName is as in the allocation result: "request" or "request/subrequest".
	RequestName string
	Device      *Device
	// AdminAccess says that the device is not taken.
	AdminAccess bool
	// Consumed is what a share takes of each capacity. It is nil for a device that
	// cannot be shared, or that has no capacities.
	Consumed map[resourceapi.QualifiedName]resource.Quantity
}

// Problem asks which devices the claims get on one node.
type Problem struct {
	// Pools are what the node reaches.
	Pools Pools
	// Node is the node that Pools are for. It is named in errors, and may be nil.
	Node *corev1.Node
	// Usage is what is taken already, nil for nothing.
	Usage *Usage
	// Claims are those to allocate, nil for none.
	Claims *Claims
	// BestFit tries the least wasteful device first for each request (see bestfit.go), instead of
	// the first one published. It finds a solution if and only if there is one. Where a device
	// makes the allocation fail with an error, the order remains kube-scheduler's.
	BestFit bool
	// NoReason leaves [Solution.Reason] empty, which often costs more than the search.
	NoReason bool
	// Budget limits the number of search nodes; 0 means no limit.
	Budget int
}

// Solution is the answer to a [Problem].
type Solution struct {
	// Found says that all claims can be met.
	Found bool
	// OutOfBudget says that the budget did not suffice to tell.
	OutOfBudget bool
	// Choices are what each claim gets, in request order and, within a request, in publishing
	// order.
	Choices [][]Choice
	// Reason is the first unmet thing, in words, if nothing was found.
	Reason string
	// Nodes is how many search nodes were visited.
	Nodes int
	// Work is how many candidates the bounds looked at.
	Work int
}

// Translate maps choices made among the devices of some pools to the same choices in other
// pools with an equal [Pools.Shape]. Choices of devices that have no counterpart stay as they
// are.
func Translate(choices [][]Choice, from, to Pools) [][]Choice {
	counterpart := make(map[*pool]*pool, len(from.pools))
	for i, pool := range from.pools {
		if i < len(to.pools) {
			counterpart[pool] = to.pools[i]
		}
	}
	result := make([][]Choice, len(choices))
	for i, claim := range choices {
		result[i] = make([]Choice, len(claim))
		for j, choice := range claim {
			pool := counterpart[choice.Device.pool]
			if pool != nil && choice.Device.index < len(pool.ready().devices) {
				choice.Device = &pool.devices[choice.Device.index]
			}
			result[i][j] = choice
		}
	}
	return result
}
