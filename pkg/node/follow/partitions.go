package follow

import (
	"maps"
	"slices"

	"apportion.dev/apportion/pkg/gpu/inventory"
	"apportion.dev/apportion/pkg/node/mig"
)

// Held are partitions that claims made, according to the claims' records. The instance
// is nil while a partition is being made or removed.
type Held map[inventory.Partition]*mig.Instance

// partitions says which of a node's MIG partitions claims made. The hardware does not
// know that. All others were made by somebody else.
type partitions struct {
	// ours are the partitions that a record named before or after the hardware was
	// read. lost are those of prepared claims that the hardware did not have.
	ours Held
	lost []inventory.Partition
}

// ready are our partitions that are ready, with the ids of their GPU instances.
func (o partitions) ready() map[inventory.Partition]int {
	out := map[inventory.Partition]int{}
	for p, instance := range o.ours {
		if instance != nil {
			out[p] = instance.GPUInstance
		}
	}
	return out
}

// foreignOnly is the node without the partitions that claims made.
func (o partitions) foreignOnly(node inventory.Node) inventory.Node {
	node.GPUs = slices.Clone(node.GPUs)
	for i := range node.GPUs {
		gpu := &node.GPUs[i]
		gpu.MIG.Instances = slices.DeleteFunc(slices.Clone(gpu.MIG.Instances), func(instance inventory.MIGInstance) bool {
			_, ours := o.ours[partitionOf(*gpu, instance)]
			return ours
		})
	}
	return node
}

// partitionOf names the partition that an instance of the GPU is. It has no profile if the
// instance's profile is not known.
func partitionOf(gpu inventory.GPU, instance inventory.MIGInstance) inventory.Partition {
	p := inventory.Partition{GPU: gpu.UUID, Start: instance.Placement.Start}
	i := slices.IndexFunc(gpu.MIG.Profiles, func(profile inventory.MIGProfile) bool { return profile.ID == instance.ProfileID })
	if i >= 0 {
		p.Profile = gpu.MIG.Profiles[i].Name
	}
	return p
}

func exists(node inventory.Node, p inventory.Partition) bool {
	return slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool {
		return slices.ContainsFunc(gpu.MIG.Instances, func(i inventory.MIGInstance) bool { return partitionOf(gpu, i) == p })
	})
}

// absent says whether a partition is known not to exist: the partitions of its GPU could
// be read, and it is not among them. While the driver is being changed the node may be as it
// was before.
func absent(node inventory.Node, p inventory.Partition) bool {
	readable := !inventory.DriverChanging(node) && slices.ContainsFunc(node.GPUs, func(gpu inventory.GPU) bool {
		return gpu.UUID == p.GPU && gpu.Problem == "" && gpu.MIG.Problem == "" && gpu.MIG.Enabled != nil
	})
	return readable && !exists(node, p)
}

// compare works out who owns the partitions of a node that was read between two looks at the
// records. A partition that either look or released names is ours. One is lost only if both looks
// name it as ready and it was not released in between, because otherwise it may just have been made
// or removed.
func compare(node inventory.Node, before, after Held, released []inventory.Partition) partitions {
	o := partitions{ours: Held{}}
	maps.Copy(o.ours, before)
	for _, p := range released {
		o.ours[p] = nil
	}
	maps.Copy(o.ours, after)
	for p, was := range before {
		now := after[p]
		ready := was != nil && now != nil && *was == *now && !slices.Contains(released, p)
		if ready && absent(node, p) {
			o.lost = append(o.lost, p)
		}
	}
	return o
}

// surprising says whether somebody else seems to have changed the partitions since
// the last reading: the node has one that none of our claims made, or lacks one of ours.
func (s State) surprising(node inventory.Node, owned partitions) bool {
	known := s.owned.foreignOnly(s.view.Node)
	for _, gpu := range owned.foreignOnly(node).GPUs {
		for _, instance := range gpu.MIG.Instances {
			if !hasInstance(known, gpu.UUID, instance) {
				return true
			}
		}
	}
	for p, instance := range owned.ours {
		if instance != nil && absent(node, p) && !slices.Contains(s.owned.lost, p) {
			return true
		}
	}
	return false
}

func hasInstance(node inventory.Node, gpu string, instance inventory.MIGInstance) bool {
	return slices.ContainsFunc(node.GPUs, func(g inventory.GPU) bool {
		return g.UUID == gpu && slices.Contains(g.MIG.Instances, instance)
	})
}
