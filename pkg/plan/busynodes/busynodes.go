// Package busynodes makes nodes of 8 H100 whose devices are in use, and what their driver
// publishes. It is for benchmarks of schedulers.
//
// It knows the device model, and must not know who schedules or how long that takes.
package busynodes

import (
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/plan/catalog"
)

// InstanceType is the type of all nodes, and GPUs is how many GPUs it has.
const (
	InstanceType = "p5.48xlarge"
	GPUs         = 8
)

// Inventory returns the facts about the GPUs, which are the same on every node.
func Inventory() (inventory.Node, error) { return InventoryOf(InstanceType) }

// InventoryOf is [Inventory] for another instance type with eight GPUs.
func InventoryOf(name string) (inventory.Node, error) {
	instanceType, err := catalog.Lookup(name)
	if err != nil {
		return inventory.Node{}, err
	}
	node := catalog.Node(instanceType)
	node.DriverVersion, node.CUDADriverVersion = inventory.ParseVersion("615.12.01"), inventory.ParseVersion("13.4")
	for i := range node.GPUs {
		gpu := &node.GPUs[i]
		gpu.UUID = fmt.Sprintf("GPU-b58867%02x-7ee2-57ea-a843-54b8bde8d8da", i)
		gpu.PCIeRoot = fmt.Sprintf("pci0000:%02x", i+1)
		gpu.NUMANode = new(i / (GPUs / 2))
		gpu.MemoryLimits = new(true)
	}
	return node, nil
}

// Use is what claims hold on one GPU: all of it, shares of it, or partitions.
type Use struct {
	Whole bool
	// Shares has the memory of each share.
	Shares     []resource.Quantity
	Partitions []Partition
}

// Partition is a MIG profile and the first memory slice of its placement.
type Partition struct {
	Profile string
	Start   int
}

// Uses adapts uses to nodes that publish in this way: where no partitions are offered, each
// partition becomes a share with the same amount of memory.
func (w Way) Uses(uses []Use) []Use {
	if !w.Policy.NoPartitions {
		return uses
	}
	result := slices.Clone(uses)
	for i, use := range result {
		if len(use.Partitions) == 0 {
			continue
		}
		result[i] = Use{}
		for _, p := range use.Partitions {
			_, memory, _ := strings.Cut(p.Profile, ".")
			result[i].Shares = append(result[i].Shares, resource.MustParse(strings.TrimSuffix(memory, "gb")+"G"))
		}
	}
	return result
}
