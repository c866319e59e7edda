package allocator

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// Policy says which of several possible allocations is taken.
type Policy string

const (
	// Predict takes what kube-scheduler will: claims and requests in their order, and
	// for each the first devices in publishing order with which the rest is possible.
	Predict Policy = "predict"
	// BestFit wastes the least: the smallest sufficient partition, the fullest shared device. It
	// only orders what is tried, and finds a solution wherever Predict would.
	BestFit Policy = "best-fit"
)

// DefaultBudget is how many search nodes one alternative of one call may cost.
const DefaultBudget = 200_000

// Options are what is known at the start of a scheduling loop. None of it may be
// changed while the Allocator is in use.
type Options struct {
	// Slices are the cluster's, after DeviceTaintRules. The caller leaves out the slices of nodes
	// that are not initialized; their targets carry templates instead.
	Slices []*resourceapi.ResourceSlice
	// Uninitialized are the slices that were left out. They are not searched; they only show
	// which template devices are already held by claims in the cluster.
	Uninitialized []*resourceapi.ResourceSlice
	// Classes are all DeviceClasses.
	Classes []*resourceapi.DeviceClass
	// Allocated says which devices claims hold (see [Allocated]).
	Allocated schedulerapi.AllocatedState
	// Departing are pods that are being deleted or moved. A claim that is reserved only for these
	// counts as unallocated; Allocated must have been computed with the same set.
	Departing map[types.UID]bool
	// Rules are those of the cluster's release of Kubernetes (see [RulesOf]).
	Rules Rules
	// Policy is Predict if empty.
	Policy Policy
	// Budget limits the search of each alternative in search nodes, DefaultBudget if 0.
	Budget int
	// Cache keeps what later loops can reuse; if nil, the Allocator uses its own.
	Cache *Cache
}

// Template is what one driver will publish on a node of an instance type: one pool,
// without anything that only the running node knows.
type Template struct {
	// Driver is the driver's name.
	Driver string
	// Pool names the pool, empty for one that will have the node's name.
	Pool string
	// Slices are the pool's, in publishing order.
	Slices []TemplateSlice
	// Bindings are attributes for which devices are known to share a value, although the value is
	// not known.
	Bindings []Binding
	// Held are the devices that are taken before any claim is placed, as by the pods of DaemonSets.
	Held []HeldDevice
}

// TemplateSlice is a ResourceSlice without names, generation and node.
type TemplateSlice = solver.TemplateSlice

// Binding says that devices will have the same value of an attribute.
type Binding = solver.Binding

// InstanceType is something that a node may become. It must not be changed once it has been
// part of a target.
type InstanceType struct {
	// Name is unique within a target ("p5.48xlarge").
	Name string
	// Labels are the labels that its nodes will have, with their possible values
	// ("topology.kubernetes.io/zone": a, b); a label with no values will be absent. For a label
	// that is not listed, presence and value are unknown: it may be anything that the target's
	// selectors allow. The one exception is kubernetes.io/hostname, which is known not to have
	// any value that others mention.
	Labels map[string][]string
	// Templates are what its drivers will publish, in order of driver and pool.
	Templates []Template
	// Price orders instance types, in any unit; 0 if unknown, which comes last.
	Price float64
}

// Target is where a pod may be placed.
type Target struct {
	// ID names the target in this loop, the name of a node or of a node claim. A node is
	// one target, always with the same ID.
	ID string
	// Node is the node if there is one. Its labels are used, not those of the instance types. It
	// must not be changed while the Allocator is in use.
	Node *corev1.Node
	// InstanceTypes are what a node claim may become. A node that is not initialized has one,
	// whose templates stand in for what it has not published yet. A node that is initialized has
	// none.
	InstanceTypes []*InstanceType
	// Selectors must all match the labels of the node: the requirements of the node
	// claim, the pod's node affinity, the topology of its volumes. Once committed, they
	// hold for the target in all later calls.
	Selectors []*corev1.NodeSelector
	// NoReasons says that the caller will not read [Dropped.Reason], which may then be empty. Putting
	// a reason in words often costs more than the search.
	NoReasons bool
}

// Result is the answer for one target and the claims of one pod. It must not be changed:
// instance types that look alike share parts of it, and Commit expects it unmodified.
type Result struct {
	// Survivors are the alternatives on which all claims can be met, in the order of
	// the target's instance types, or by price with BestFit.
	Survivors []Survivor
	// Dropped are the instance types on which they cannot be met, in the target's order.
	// For a node without instance types there is one entry without a name.
	Dropped []Dropped

	commit *commit
}

// Survivor is an instance type, or the node, on which the claims can be met.
type Survivor struct {
	// InstanceType is empty for a node that is initialized.
	InstanceType string
	// Placements is never empty. There are several if the devices that the node reaches depend on
	// its labels.
	Placements []Placement
	// Unlike says that kube-scheduler's first fit would take different devices than BestFit did.
	// It is false with Predict.
	Unlike bool
	// Unknown says that there may be more placements: for other labels the budget did not
	// suffice to decide.
	Unknown bool
}

// Placement is what the claims get if the node has certain labels.
type Placement struct {
	// Requirements describe these labels, beyond what the target's selectors ask for; empty if
	// any labels will do.
	Requirements []corev1.NodeSelectorRequirement
	// Claims are the pod's claims that were not allocated before, in the pod's order.
	Claims []ClaimAllocation
}

// ClaimAllocation is what one claim gets.
type ClaimAllocation struct {
	// Claim is the claim's namespace and name.
	Claim types.NamespacedName
	// Devices are in the order of the claim's requests and, within a request, in publishing order.
	Devices []DeviceAllocation
}

// DeviceAllocation is one device, or a share of it, for one request.
type DeviceAllocation struct {
	// Request is the name of the request, or "request/subrequest" for an alternative of a
	// prioritized list.
	Request string
	// Device is the device. The pool of a template without a pool name is empty.
	Device schedulerapi.DeviceID
	// Template says that the device comes from an instance type's templates.
	Template bool
	// AdminAccess says that the device is not taken.
	AdminAccess bool
	// Consumed is what a share takes of each capacity, nil for an exclusive device.
	Consumed map[resourceapi.QualifiedName]resource.Quantity
}

// Dropped is an instance type on which the claims cannot be met.
type Dropped struct {
	InstanceType string
	// Reason is the first unmet thing in words that a user can act on.
	Reason string
	// Unknown says that the budget did not suffice to decide.
	Unknown bool
	// Err says that the claims do not merely fail to fit: the input is wrong in a way that also
	// makes kube-scheduler give up (a selector that fails, a missing class).
	Err bool
	// Expression is the CEL selector that failed on a device of a node, if that is the error.
	Expression string
}
