package model

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
)

// Plan says where pods go.
type Plan struct {
	Policy allocator.Policy `json:"policy"`
	// NodeClaims are the nodes to be made, in the order in which they were opened.
	NodeClaims []NodeClaim `json:"nodeClaims"`
	// Nodes are the existing nodes that get pods, by name.
	Nodes []NodePods `json:"nodes"`
	// NotPlaced are the pods that go nowhere, in the order of planning.
	NotPlaced []NotPlaced `json:"notPlaced"`
	// WithoutDevices are the pods that need a node without GPUs, as "namespace/name". The plan has none.
	WithoutDevices []string `json:"withoutDevices,omitempty"`
	// Unplanned are objects of the files whose pods the plan lacks. [Make] leaves it to its caller.
	Unplanned []Unplanned `json:"unplanned,omitempty"`
	// Removals are the nodes that consolidation looked at. Those without a reason can all go.
	Removals []Removal `json:"removals,omitempty"`
	// LowerBound is how many nodes the pods of the node claims need in any plan. It is zero if the plan
	// puts pods on nodes that exist.
	LowerBound LowerBound `json:"lowerBound"`
	Totals     Totals     `json:"totals"`
	// Warnings say what was not taken into account.
	Warnings []string `json:"warnings,omitempty"`
}

// NodeClaim is a node to be made.
type NodeClaim struct {
	// Name is unique among the names of nodes and node claims.
	Name string `json:"name"`
	// InstanceType is the cheapest of the survivors: the one with the lowest known price or estimate,
	// then the one with the fewest devices and the least CPU and memory.
	InstanceType string   `json:"instanceType"`
	Price        *float64 `json:"price,omitempty"`
	Pool         string   `json:"pool,omitempty"`
	Reservation  string   `json:"reservation,omitempty"`
	// Fallbacks are survivors that may be launched instead: in the same pool, zone and capacity
	// type, within [FallbackFactor] of the price, and no larger in anything that is limited.
	Fallbacks []string `json:"fallbacks,omitempty"`
	// Leeway is nil without a pool.
	Leeway *Leeway `json:"-"`
	// Requests are the sums of its pods' requests, without the resources that classes serve.
	Requests corev1.ResourceList `json:"requests"`
	// Labels are what the node needs for the plan to hold: those of its instance type,
	// with one value each, and what selectors of its pods ask for.
	Labels map[string]string `json:"labels"`
	// RequiredLabels are the keys of the labels that must have exactly these values. The others may
	// have any other value that the instance type allows.
	RequiredLabels []string `json:"requiredLabels,omitempty"`
	// Taints are those of the instance type.
	Taints []corev1.Taint `json:"taints,omitempty"`
	// Survivors are instance types on which the pods fit together, cheapest first.
	Survivors []Survivor `json:"survivors"`
	// Pods get the devices of the plan if they are scheduled in this order.
	Pods []Pod `json:"pods"`
	// Unused is what is left on a node of InstanceType.
	Unused Unused `json:"unused"`
}

// Survivor is an instance type that a node claim may become.
type Survivor struct {
	InstanceType string `json:"instanceType"`
	// Price is nil if unknown.
	Price *float64 `json:"price,omitempty"`
}

// NodePods are the pods that go to a node that exists.
type NodePods struct {
	Name string `json:"name"`
	// Starting says that the templates of its instance type stand for its devices.
	Starting bool   `json:"starting,omitempty"`
	Pods     []Pod  `json:"pods"`
	Unused   Unused `json:"unused"`
}

// Pod is a pod that has a place.
type Pod struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Claims are those that were not allocated before, in the pod's order.
	Claims []Claim `json:"claims,omitempty"`
	// Allocated are claims that were already allocated, in the cluster or for an earlier pod.
	Allocated []string `json:"allocatedClaims,omitempty"`
	// Unlike says that kube-scheduler's first fit would take different devices on this node than the
	// plan does. It is false with policy predict.
	Unlike bool `json:"unlikeScheduler,omitempty"`
}

// Claim is what a claim gets.
type Claim struct {
	Name    string   `json:"name"`
	Devices []Device `json:"devices"`
}

// Device is a device, or a share of one.
type Device struct {
	// Request is the request's name, "request/subrequest" for an alternative.
	Request string `json:"request"`
	Driver  string `json:"driver"`
	// Pool is empty for a pool that will have the node's name.
	Pool string `json:"pool,omitempty"`
	// Device is the device's name; on a node claim, its name in the template.
	Device string `json:"device"`
	// Kind says what it is in a word or two, such as a product's or a profile's name.
	Kind string `json:"kind,omitempty"`
	// Share says that it is a part of the device, of which others may have the rest.
	Share       bool                                            `json:"share,omitempty"`
	Template    bool                                            `json:"template,omitempty"`
	AdminAccess bool                                            `json:"adminAccess,omitempty"`
	Consumed    map[resourceapi.QualifiedName]resource.Quantity `json:"consumedCapacity,omitempty"`
	// Replicas is how many claims that name no amounts share the device, 0 if each gets all of it.
	Replicas int `json:"replicas,omitempty"`
}

// Unused is what a node has left.
type Unused struct {
	// Devices are the completely unused devices, by kind: whole ones, and not the partitions that they
	// could become.
	Devices []UnusedDevices `json:"devices,omitempty"`
	// Parts are what is left of partly used devices.
	Parts []UnusedPart `json:"parts,omitempty"`
	// Resources are what is left of the resources that the node limits.
	Resources corev1.ResourceList `json:"resources,omitempty"`
}

// UnusedDevices are devices of one kind.
type UnusedDevices struct {
	Kind  string `json:"kind"`
	Count int    `json:"count"`
}

// UnusedPart is what is left of one device.
type UnusedPart struct {
	Kind string `json:"kind"`
	// Device is the whole device's name.
	Device string `json:"device"`
	// Capacity is what shares may still take.
	Capacity map[resourceapi.QualifiedName]resource.Quantity `json:"capacity,omitempty"`
	// Largest is the kind of the largest partition that is still possible.
	Largest string `json:"largest,omitempty"`
}

// NotPlaced is a pod that goes nowhere.
type NotPlaced struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Reason is set where it does not depend on the candidate.
	Reason string `json:"reason,omitempty"`
	// Candidates say why the pod does not fit on each: nodes, then node claims, then instance types.
	Candidates []Candidate `json:"candidates,omitempty"`
	// Like names an earlier pod of the namespace whose candidates are also this one's.
	Like     string `json:"like,omitempty"`
	Priority int32  `json:"priority,omitempty"`
	// Omitted is how many more candidates there are than Candidates lists.
	Omitted int `json:"omittedCandidates,omitempty"`
	// TimedOut says that it was given up after [Options.PodTimeLimit]. It may fit.
	TimedOut bool `json:"timedOut,omitempty"`
	// Diagnosis is for package why, if [Options.Diagnose] is set. It is of the state after the plan.
	Diagnosis *diagnosis.Pod `json:"-"`
}

// Removal says where the pods of a node would go, or why it stays.
type Removal struct {
	Node   string `json:"node"`
	Pods   []Move `json:"pods,omitempty"`
	Reason string `json:"reason,omitempty"`
}

// Move is a pod with the node that has room for it.
type Move struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	To        string `json:"to"`
}

// CandidateKind says what a pod might go to.
type CandidateKind string

// The kinds of candidates.
const (
	KindNode         CandidateKind = "node"
	KindNodeClaim    CandidateKind = "nodeClaim"
	KindInstanceType CandidateKind = "instanceType"
)

// Candidate is something to which a pod might go.
type Candidate struct {
	Kind CandidateKind `json:"kind"`
	Name string        `json:"name"`
	// InstanceType is, for a node claim, the instance type that the reason refers to.
	InstanceType string `json:"instanceType,omitempty"`
	Fits         bool   `json:"fits"`
	// Reason is the first unmet requirement.
	Reason string `json:"reason,omitempty"`
	// Unknown says that the search was too long to decide.
	Unknown bool `json:"unknown,omitempty"`
	// Claims are what the pod's claims would get, if it fits.
	Claims []Claim `json:"claims,omitempty"`
	// Price is the instance type's, nil if unknown.
	Price *float64 `json:"price,omitempty"`
}

// LowerBound is a minimum number of nodes that holds for every plan.
type LowerBound struct {
	Nodes int `json:"nodes"`
	// Because names what is scarcest.
	Because string `json:"because,omitempty"`
	// Price is a lower bound on the price of any plan with known prices.
	Price float64 `json:"price,omitempty"`
}

// Totals are sums over a plan.
type Totals struct {
	Pods int `json:"pods"`
	// OnNodes and OnNodeClaims are pods that have a place.
	OnNodes      int `json:"onNodes"`
	OnNodeClaims int `json:"onNodeClaims"`
	NotPlaced    int `json:"notPlaced"`
	NodeClaims   int `json:"nodeClaims"`
	// Price is the sum of the node claims' prices, nil if any of them is unknown.
	Price *float64 `json:"price,omitempty"`
	// FirstFitPrice is the same for the plan that ignores prices when it fills nodes.
	FirstFitPrice *float64 `json:"firstFitPrice,omitempty"`
}

// FallbackFactor is the most that a fallback instance type may cost, as a multiple of the planned
// node's price.
const FallbackFactor = 1.5

// Leeway is what a cloud may choose for a node claim of a pool without harm to its pods: any of the
// instance types, in any of the zones, with any of the capacity types. It ignores prices and limits.
type Leeway struct {
	// InstanceTypes are the planned one and then the others, cheapest first. Unless the pool has
	// [NodePool.KeepDearTypes], those over [FallbackFactor] times the price may be missing.
	InstanceTypes        []string
	Zones, CapacityTypes []string
}
