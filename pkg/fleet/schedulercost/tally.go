package schedulercost

import (
	"cmp"
	"maps"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// Tally sums up one driver's slices as they are read, in any order: those of a large cluster are too
// many to keep. The zero value is empty.
type Tally struct{ pools map[string]*pool }

type pool struct {
	generation int64
	gpus       map[string]bool
	partitions int
	profiles   map[string]bool
	counters   bool
	shareable  bool
	replicas   bool
	// firstPartition and lastGPU are nil without a device of that kind.
	firstPartition, lastGPU *position
}

// position is a device's place in the scheduler's order, which sorts a pool's slices by name.
type position struct {
	slice string
	index int
}

func (p position) before(q position) bool {
	return cmp.Or(cmp.Compare(p.slice, q.slice), cmp.Compare(p.index, q.index)) < 0
}

// Add counts a slice, unless its pool has a later generation.
func (t *Tally) Add(slice *resourceapi.ResourceSlice) {
	if t.pools == nil {
		t.pools = map[string]*pool{}
	}
	name, generation := slice.Spec.Pool.Name, slice.Spec.Pool.Generation
	p := t.pools[name]
	if p == nil || p.generation < generation {
		p = &pool{generation: generation, gpus: map[string]bool{}, profiles: map[string]bool{}}
		t.pools[name] = p
	}
	if generation < p.generation {
		return
	}
	for i := range slice.Spec.Devices {
		p.add(&slice.Spec.Devices[i], position{slice.Name, i})
	}
}

func (p *pool) add(device *resourceapi.Device, at position) {
	name, err := devicemodel.Parse(device.Name)
	if err != nil || name.VFIO {
		return // Not a device of this driver's making, or one that is last whatever the settings.
	}
	p.gpus[name.Whole().String()] = true
	p.shareable = p.shareable || ptr.Deref(device.AllowMultipleAllocations, false)
	p.replicas = p.replicas || deviceset.ReplicasOf(device) > 1
	// Passthrough needs counters too, also on GPUs without MIG.
	p.counters = p.counters || (len(device.ConsumesCounters) > 0 && ptr.Deref(device.Attributes[devicemodel.AttributeMIGCapable].BoolValue, false))
	_, exists := device.Attributes[devicemodel.AttributeUUID]
	switch {
	case !name.IsPartition():
		if p.lastGPU == nil || p.lastGPU.before(at) {
			p.lastGPU = &at
		}
	case !exists: // An administrator's partitions are few, and no setting removes them.
		p.partitions++
		p.profiles[name.Profile] = true
		if p.firstPartition == nil || at.before(*p.firstPartition) {
			p.firstPartition = &at
		}
	}
}

// Nodes returns the nodes, sorted by name. A pool has its node's name.
func (t *Tally) Nodes() []Node {
	var nodes []Node
	for _, name := range slices.Sorted(maps.Keys(t.pools)) {
		p := t.pools[name]
		nodes = append(nodes, Node{
			Name: name, GPUs: len(p.gpus), Partitions: p.partitions, Profiles: len(p.profiles), Counters: p.counters, Shareable: p.shareable, Replicas: p.replicas,
			PartitionsFirst: p.firstPartition != nil && p.lastGPU != nil && p.firstPartition.before(*p.lastGPU),
		})
	}
	return nodes
}
