package setting

import (
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// State is how the GPUs of nodes are in use.
type State struct {
	Name string
	// Uses applies to the nodes that are looked at, Others to the remaining nodes.
	Uses, Others []busynodes.Use
	// Room says whether there is room for one more claim of any kind.
	Room bool
}

// States returns the states that are measured.
func States() []State {
	whole := busynodes.Use{Whole: true}
	shares := busynodes.Use{Shares: []resource.Quantity{resource.MustParse("30Gi"), resource.MustParse("40Gi")}}
	small := busynodes.Use{}
	for start := range 7 {
		small.Partitions = append(small.Partitions, busynodes.Partition{Profile: "1g.10gb", Start: start})
	}
	large := busynodes.Use{Partitions: []busynodes.Partition{{Profile: "3g.40gb", Start: 0}, {Profile: "3g.40gb", Start: 4}}}
	of := func(uses ...busynodes.Use) []busynodes.Use {
		return append(uses, make([]busynodes.Use, busynodes.GPUs-len(uses))...)
	}
	full := of(whole, whole, whole, whole, whole, whole, whole, whole)
	half, mixed := of(whole, whole, whole, whole), of(whole, whole, shares, shares, small, large)
	allMixed := of(whole, whole, whole, shares, shares, small, small, large)
	return []State{
		{Name: "free", Uses: of(), Others: of(), Room: true},
		{Name: "free among full ones", Uses: of(), Others: full, Room: true},
		{Name: "half full", Uses: half, Others: half, Room: true},
		{Name: "full", Uses: full, Others: full},
		{Name: "half full, mixed", Uses: mixed, Others: mixed, Room: true},
		{Name: "full, mixed", Uses: allMixed, Others: allMixed},
	}
}

// Wish is what a pod claims.
type Wish struct {
	Name    string
	Request resourceapi.DeviceRequest
}

// Wishes returns the wishes that are measured.
func Wishes() []Wish {
	share := Request("gpu", GPUs, 1)
	share.Exactly.Capacity = &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{
		"memory": resource.MustParse("20Gi"),
	}}
	partition := Request("mig", Partitions, 1)
	partition.Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
		Expression: `device.attributes["gpu.apportion.dev"].profile == "1g.10gb"`,
	}}}
	return []Wish{
		{"GPU", Request("gpu", GPUs, 1)},
		{"share", share},
		{"partition", partition},
		// kube-scheduler makes this claim for nvidia.com/gpu: 1.
		{"nvidia.com/gpu", Request("container-0-request-0", GPUs, 1)},
	}
}

// Cluster is a number of nodes with 8 H100 each. The allocator is asked about the first Asked
// nodes; the others exist only as claims that hold their GPUs.
type Cluster struct {
	Nodes, Asked int
	State        State
}

// Setting is the question for one pod's wish when nodes publish in the given way.
func (c Cluster) Setting(way busynodes.Way, wish Wish) (Setting, error) {
	inventory, err := busynodes.Inventory()
	if err != nil {
		return Setting{}, err
	}
	names := make([]string, c.Nodes)
	for i := range names {
		names[i] = fmt.Sprintf("node-%d", i)
	}
	s := Setting{Classes: Classes(), Claims: []*resourceapi.ResourceClaim{Claim("pod", wish.Request)}, Allocated: busynodes.NewAllocated()}
	uses, others := way.Uses(c.State.Uses), way.Uses(c.State.Others)
	way.Allocate(s.Allocated, names[:c.Asked], inventory, uses)
	way.Allocate(s.Allocated, names[c.Asked:], inventory, others)
	if c.State.Room && !(way.Policy.NoPartitions && wish.Request.Exactly.DeviceClassName == Partitions) {
		s.Fit = c.Asked
	}
	contents := way.Slices(inventory, uses)
	for _, name := range names[:c.Asked] {
		s.Nodes = append(s.Nodes, node(name, "a"))
		s.Slices = append(s.Slices, way.Objects(name, contents)...)
	}
	return s, nil
}

// RealNode is one free node of 8 H100 as the driver publishes it, and the wish of that name.
func RealNode(wish string) (Setting, error) {
	for _, w := range Wishes() {
		if w.Name == wish {
			return Cluster{Nodes: 1, Asked: 1, State: States()[0]}.Setting(busynodes.Way{}, w)
		}
	}
	return Setting{}, fmt.Errorf("there is no wish %q", wish)
}

// Catalog is a node claim that may become any of its instance types, for a pod that wants a GPU.
func Catalog() (Setting, error) {
	s := Setting{Classes: Classes(), Claims: []*resourceapi.ResourceClaim{Claim("pod", Request("gpu", GPUs, 1))}}
	var builder catalog.Builder
	for _, t := range catalog.Types() {
		it, err := builder.InstanceType(t, nil, 0)
		if err != nil {
			return Setting{}, err
		}
		s.Types, s.Fit = append(s.Types, it), s.Fit+1
	}
	return s, nil
}
