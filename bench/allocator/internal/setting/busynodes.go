package setting

import (
	"fmt"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/bench/allocator/kubescheduler"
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

// Case is a claim on nodes in some state.
type Case struct {
	State State
	Wish  Wish
}

// Name is a few words for a table.
func (c Case) Name() string { return c.State.Name + ": " + c.Wish.Name }

// heldWhole is a node of which claims hold the first GPUs, as kube-scheduler gives them out.
func heldWhole(gpus int) []busynodes.Use {
	uses := make([]busynodes.Use, busynodes.GPUs)
	for i := range gpus {
		uses[i].Whole = true
	}
	return uses
}

// amongBusy is a node with some GPUs held, in a cluster that is seven eighths full.
func amongBusy(gpus int) State {
	return State{Name: fmt.Sprintf("%d of 8 held", gpus), Uses: heldWhole(gpus), Others: heldWhole(7), Room: gpus < busynodes.GPUs}
}

// idle is a cluster without claims.
func idle() State {
	return State{Name: "idle cluster", Uses: heldWhole(0), Others: heldWhole(0), Room: true}
}

// Headline is one GPU on a node with 0, 4 or 7 of 8 held, in a cluster that is seven eighths full.
func Headline() []Case {
	gpu := Wishes()[0]
	return []Case{{amongBusy(0), gpu}, {amongBusy(4), gpu}, {amongBusy(7), gpu}}
}

// OtherCases are other claims in that cluster, and other clusters.
func OtherCases() []Case {
	whole := busynodes.Use{Whole: true}
	shares := busynodes.Use{Shares: []resource.Quantity{resource.MustParse("30Gi"), resource.MustParse("40Gi")}}
	small := busynodes.Use{}
	for start := range 7 {
		small.Partitions = append(small.Partitions, busynodes.Partition{Profile: "1g.10gb", Start: start})
	}
	large := busynodes.Use{Partitions: []busynodes.Partition{{Profile: "3g.40gb", Start: 0}, {Profile: "3g.40gb", Start: 4}}}
	uses := []busynodes.Use{whole, whole, whole, shares, shares, small, small, large}
	mixed := State{Name: "full, mixed", Uses: uses, Others: uses}
	wishes := Wishes()
	gpu, share, partition, all := wishes[0], wishes[1], wishes[2], wishes[3]
	return []Case{
		{amongBusy(0), share}, {amongBusy(0), partition}, {amongBusy(0), all},
		{amongBusy(8), gpu}, {amongBusy(8), partition}, {mixed, gpu}, {idle(), gpu},
	}
}

// Wish is what a pod claims.
type Wish struct {
	Name    string
	Request resourceapi.DeviceRequest
}

// Wishes returns the wishes that are measured.
func Wishes() []Wish {
	return []Wish{
		{"GPU", Request("gpu", GPUs, 1)},
		{"share", shareOf("20Gi")},
		{"partition", partitionOf("1g.10gb")},
		{"8 GPUs", Request("gpu", GPUs, busynodes.GPUs)},
	}
}

func shareOf(memory string) resourceapi.DeviceRequest {
	share := Request("gpu", GPUs, 1)
	share.Exactly.Capacity = &resourceapi.CapacityRequirements{Requests: map[resourceapi.QualifiedName]resource.Quantity{
		"memory": resource.MustParse(memory),
	}}
	return share
}

func partitionOf(profile string) resourceapi.DeviceRequest {
	partition := Request("mig", Partitions, 1)
	partition.Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{
		Expression: fmt.Sprintf(`device.attributes["gpu.apportion.dev"].profile == %q`, profile),
	}}}
	return partition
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
		names[i] = busyNodeName(i)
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

// ForKubeScheduler is [Cluster.Setting] with the allocations as claims have them, which every release
// of Kubernetes can read.
func (c Cluster) ForKubeScheduler(way busynodes.Way, wish Wish) (kubescheduler.Cluster, error) {
	s, err := Cluster{Nodes: c.Asked, Asked: c.Asked, State: c.State}.Setting(way, wish)
	if err != nil {
		return kubescheduler.Cluster{}, err
	}
	inventory, err := busynodes.Inventory()
	if err != nil {
		return kubescheduler.Cluster{}, err
	}
	cluster := kubescheduler.Cluster{Name: way.Name, Classes: s.Classes, Nodes: s.Nodes, Slices: s.Slices, Pods: s.Pods(64), Fit: s.Fit}
	// Without a name, the results have only what follows the node's name in that of a pool.
	asked, others := way.Results("", inventory, way.Uses(c.State.Uses)), way.Results("", inventory, way.Uses(c.State.Others))
	for i := range c.Nodes {
		results := others
		if i < c.Asked {
			results = asked
		}
		for _, result := range results {
			result.Pool = busyNodeName(i) + result.Pool
			if len(result.ConsumedCapacity) > 0 {
				result.ShareID = new(types.UID(fmt.Sprint(len(cluster.Held))))
			}
			cluster.Held = append(cluster.Held, result)
		}
	}
	return cluster, nil
}

func busyNodeName(i int) string { return fmt.Sprintf("node-%d", i) }

// RealNode is one free node of 8 H100 as the driver publishes it, and the wish of that name.
func RealNode(wish string) (Setting, error) {
	for _, w := range Wishes() {
		if w.Name == wish {
			return Cluster{Nodes: 1, Asked: 1, State: idle()}.Setting(busynodes.Way{}, w)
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
