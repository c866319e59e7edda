// Package diagnosis holds, as values, what the planner found out about a pod: what it asks for, and what
// keeps it off each node and each instance type. Package simulate fills them in, and package why puts
// them in words. Nothing in here names an object of another namespace than the pod's.
package diagnosis

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Pod is the diagnosis of one pod.
type Pod struct {
	// Problem says why the pod can go nowhere, whatever the place. Nothing else is set then.
	Problem string
	// Requests are those that still need devices.
	Requests []Request
	// Extended are its extended resources that no DeviceClass serves.
	Extended corev1.ResourceList
	// Nodes are by name, and InstanceTypes by preference.
	Nodes, InstanceTypes []Place
	Smaller              Smaller
	// Reduced is nil unless the pod fits no instance type, but would with less.
	Reduced *Reduced
}

// Reduced is what a pod that is too large could ask for, and then get a new node.
type Reduced struct {
	InstanceType string `json:"instanceType"`
	// Count is the number of devices of its only request, 0 if that stays.
	Count int `json:"count,omitempty"`
	// Resources has the requests that must be lower.
	Resources corev1.ResourceList `json:"resources,omitempty"`
}

// Request is a request of a claim.
type Request struct {
	// Resource is the extended resource that it stands for, if any.
	Resource corev1.ResourceName
	// Alternatives has several for a prioritized list.
	Alternatives []Alternative
}

// Alternative is what may be allocated for a request.
type Alternative struct {
	Class string
	// Selectors are its own CEL expressions.
	Selectors []string
	// Count is 0 for all devices.
	Count       int
	AdminAccess bool
	Capacity    map[resourceapi.QualifiedName]resource.Quantity
	Constraints []Constraint
	// Seen says how the devices of each model that was examined relate to it.
	Seen map[Model]MatchSet
}

// Constraint is a matchAttribute or a distinctAttribute.
type Constraint struct {
	Attribute resourceapi.FullyQualifiedName `json:"attribute"`
	Distinct  bool                           `json:"distinct,omitempty"`
}

// DeviceType says what a device is, by its attributes.
type DeviceType string

// The types of devices.
const (
	GPU         DeviceType = "gpu"
	Partition   DeviceType = "partition"
	OtherDevice DeviceType = "device"
)

// Model is what tells devices apart for a user.
type Model struct {
	Type             DeviceType
	Product, Profile string
	// Memory is in bytes.
	Memory int64
	// Shareable says that it allows several allocations, and Replicas that a claim without amounts gets a share.
	Shareable, Replicas bool
	// MIGCapable is true for a GPU that supports MIG.
	MIGCapable bool
	// MayHang is true if its node says that it withholds partitions, because its NVIDIA driver can hang.
	MayHang bool
	// InCluster is false for the devices of instance types.
	InCluster bool
}

// MatchSet is a set of [allocator.Match].
type MatchSet uint8

// With returns the set with one more.
func (s MatchSet) With(m allocator.Match) MatchSet { return s | 1<<m }

// Has says whether the set has any of some.
func (s MatchSet) Has(some ...allocator.Match) bool {
	return slices.ContainsFunc(some, func(m allocator.Match) bool { return s&(1<<m) != 0 })
}

// Place is a node or an instance type.
type Place struct {
	Name string
	// Obstacle is nil if the pod fits.
	Obstacle *Obstacle
	// Price, nil if unknown, and LastResort are an instance type's.
	Price      *float64
	LastResort bool
}

// Smaller are the largest requests, short of the pod's own, with which it would fit now.
type Smaller struct {
	// Count is for fewer devices, Share for less memory, and Partition for a partition with less memory.
	Count     Offer `json:"count,omitzero"`
	Share     Offer `json:"share,omitzero"`
	Partition Offer `json:"partition,omitzero"`
}

// Offer is something that a node could give.
type Offer struct {
	Node string `json:"node,omitempty"`
	// Amount is a number of devices, or bytes of memory.
	Amount int64 `json:"amount"`
	// Profile is a partition's.
	Profile string `json:"profile,omitempty"`
}

// Or returns the larger of two offers, the receiver in a tie.
func (o Offer) Or(other Offer) Offer {
	if other.Amount > o.Amount {
		return other
	}
	return o
}

// Join returns the diagnosis for the nodes of both, with the receiver's instance types. Either may be nil.
func (p *Pod) Join(more *Pod) *Pod {
	switch {
	case more == nil || p != nil && p.Problem != "":
		return p
	case p == nil || more.Problem != "":
		return more
	}
	joined := *p
	joined.Nodes = slices.Concat(p.Nodes, more.Nodes)
	joined.Smaller = Smaller{p.Smaller.Count.Or(more.Smaller.Count), p.Smaller.Share.Or(more.Smaller.Share), p.Smaller.Partition.Or(more.Smaller.Partition)}
	joined.Requests = slices.Clone(p.Requests)
	for i := range min(len(p.Requests), len(more.Requests)) {
		joined.Requests[i].Alternatives = joinAlternatives(p.Requests[i].Alternatives, more.Requests[i].Alternatives)
	}
	return &joined
}

func joinAlternatives(all, more []Alternative) []Alternative {
	all = slices.Clone(all)
	for i := range min(len(all), len(more)) {
		seen := map[Model]MatchSet{}
		maps.Copy(seen, all[i].Seen)
		for model, matches := range more[i].Seen {
			seen[model] |= matches
		}
		all[i].Seen = seen
	}
	return all
}
