// Package catalog knows the cloud instance types that carry NVIDIA GPUs, and predicts what a node
// of each type will publish.
//
// Instance types are data, one file for each cloud, with their public sources named in the file.
// Their GPU products come from package products. A user's own types come from files of the same
// form. [Node] turns a type into the facts that the inventory of its node will have, and
// [Templates] turns those into the slices that the node driver will publish, using the same
// devicemodel.Build as the driver. So an allocator can place pods on nodes that do not exist yet.
//
// [Builder.Labels] predicts the node's labels, with the driver's own code and by the rules of the
// clouds and Karpenter's providers; [LabelOf] says what is known of any other label. [Allocatable]
// estimates what its pods can use.
//
// What only the running node knows is not made up: UUIDs, and with them the names of
// devices, and PCI addresses. Where it is known that devices will share a value, a
// binding says so.
//
// The package only estimates costs. It knows no prices, zones or quotas, reads nothing but files that it is given,
// and does not know whether hardware is real.
package catalog

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/util/natural"
)

// InstanceType is a kind of machine with GPUs, in a cloud or elsewhere.
type InstanceType struct {
	// Name is what the node's label node.kubernetes.io/instance-type says
	// ("p5.48xlarge").
	Name string
	// Cloud is the cloud that offers it ("aws", "azure", "gcp"), or any word for a user's own types.
	Cloud string
	// Arch is the architecture of its processors, as in the node's label kubernetes.io/arch ("amd64",
	// "arm64").
	Arch string
	// Product is the product of all its GPUs.
	Product products.Product
	// GPUs is the number of GPUs.
	GPUs int
	// Attached says that the name stands for a machine without GPUs, to which a node pool attaches them.
	// GPUs is then the fewest that it can have.
	Attached bool
	// PCIeRoots are groups of GPUs that share a PCIe root complex. GPUs are counted from
	// 0 in the order of PCI addresses. Nothing is known of those that are in no group.
	PCIeRoots [][]int
	// Topology says where each GPU is, in the order of PCI addresses. It is nil if that is not known.
	Topology []Location
	// CPUs is the number of virtual CPUs, and MemoryMiB the machine's memory, as its cloud states
	// them; 0 if unknown.
	CPUs      int
	MemoryMiB int64
	// MaxPods is how many pods its nodes take by default; 0 for the kubelet's 110.
	MaxPods int
	// EFA is how many Elastic Fabric Adapters of AWS it can have; 0 if none are known.
	EFA int
}

// Location is where a GPU is in its machine, as its devices publish it. What a machine does not report
// is left out.
type Location struct {
	PCIeRoot string `json:"pcieRoot,omitempty"`
	NUMANode *int   `json:"numaNode,omitempty"`
}

// MaxGPUs is how many GPUs an instance type may have.
const MaxGPUs = 64

// builtin reads the embedded files once. An error means a defect in the package's data, which a
// test rules out.
var builtin = sync.OnceValues(readBuiltin)

// Types returns the instance types of the known clouds, by cloud and name. Their product data is
// shared with later calls, and must not be modified.
func Types() []InstanceType {
	types, err := builtin()
	if err != nil {
		return nil
	}
	return slices.Clone(types)
}

// Lookup finds an instance type of the known clouds by its name. The error suggests similar names,
// and says how to add a type.
func Lookup(name string) (InstanceType, error) {
	types, err := builtin()
	if err != nil {
		return InstanceType{}, err
	}
	return Find(types, name)
}

// Merge adds a user's own types to others, replacing any of the same name.
func Merge(types, own []InstanceType) []InstanceType {
	merged := slices.DeleteFunc(slices.Clone(types), func(t InstanceType) bool {
		return slices.ContainsFunc(own, func(o InstanceType) bool { return o.Name == t.Name })
	})
	merged = append(merged, own...)
	slices.SortFunc(merged, compareTypes)
	return merged
}

// Find is like [Lookup], but searches the given types.
func Find(types []InstanceType, name string) (InstanceType, error) {
	for _, t := range types {
		if t.Name == name {
			return t, nil
		}
	}
	if alike := namesAlike(types, name); len(alike) > 0 {
		return InstanceType{}, fmt.Errorf("unknown instance type %q; similar names: %s; others can be added with a file of instance types", name, strings.Join(alike, ", "))
	}
	return InstanceType{}, fmt.Errorf("unknown instance type %q, and none has a similar name; it can be added with a file of instance types", name)
}

// compareTypes orders by cloud and by name, comparing numbers in names by value ("g5.2xlarge"
// before "g5.12xlarge").
func compareTypes(a, b InstanceType) int {
	return cmp.Or(cmp.Compare(a.Cloud, b.Cloud), natural.Compare(a.Name, b.Name))
}
