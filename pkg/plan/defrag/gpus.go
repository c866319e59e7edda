package defrag

import (
	"cmp"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

// node is a node with GPUs.
type node struct {
	*corev1.Node
	id   int
	pool string
	gpus []*gpu
	// unsettled says that its slices are being rewritten, so that nothing is known for sure.
	unsettled bool
	// hash stands for what moves have changed on it.
	hash uint64
}

// gpu is a physical GPU, with what is held of it now.
type gpu struct {
	GPU
	id       int
	node     *node
	product  string
	memory   int64
	counters map[string]resourceapi.Counter
	devices  []*resourceapi.Device
	// ids are those of its devices; nil until they are needed.
	ids []schedulerapi.DeviceID
	// smallestLarge returns the memory of its smallest large partition.
	smallestLarge func() int64
	// open says that new pods can get some device of it, and whole that one such device is all of it.
	open, whole bool

	allocations []allocation
	use         use
	// partitionRooms remembers the room beside each set of partitions.
	partitionRooms map[uint64]partitionRoom
}

// readGPUs groups the devices of the driver's slices of a node.
func (n *node) readGPUs(pool []*resourceapi.ResourceSlice) {
	slices.SortFunc(pool, func(a, b *resourceapi.ResourceSlice) int { return cmp.Compare(a.Name, b.Name) })
	n.unsettled = !Settled(pool)
	counters := map[string]map[string]resourceapi.Counter{}
	for _, slice := range pool {
		n.pool = slice.Spec.Pool.Name
		for _, set := range slice.Spec.SharedCounters {
			counters[set.Name] = set.Counters
		}
	}
	for _, slice := range pool {
		for i := range slice.Spec.Devices {
			d := &slice.Spec.Devices[i]
			name := deviceset.GPUOf(d.Name)
			g := n.gpu(name)
			if g == nil {
				g = &gpu{Node: n.Name, Name: name, node: n, counters: counters[name]}
				n.gpus = append(n.gpus, g)
			}
			g.devices = append(g.devices, d)
		}
	}
	record, _ := reservation.Held(n.Node)
	for _, g := range n.gpus {
		g.describe(deviceset.Closed(n.Node) == "" && !n.unsettled && !reservation.Tainted(n.Node) && !slices.Contains(record.GPUs(), g.Name))
	}
}

// Settled says whether the slices of one pool are all there, and of one generation. Until then
// kube-scheduler allocates nothing from it.
func Settled(pool []*resourceapi.ResourceSlice) bool {
	return !slices.ContainsFunc(pool, func(s *resourceapi.ResourceSlice) bool {
		return s.Spec.Pool != pool[0].Spec.Pool || s.Spec.Pool.ResourceSliceCount != int64(len(pool))
	})
}

func (n *node) gpu(name string) *gpu {
	if i := slices.IndexFunc(n.gpus, func(g *gpu) bool { return g.Name == name }); i >= 0 {
		return n.gpus[i]
	}
	return nil
}

func (g *gpu) describe(nodeTakesPods bool) {
	if product := g.devices[0].Attributes[devicemodel.AttributeProductName].StringValue; product != nil {
		g.product = *product
	}
	// The whole GPU is published last. Where MIG mode is fixed, the largest partition stands for it.
	var sum int64
	for _, d := range slices.Backward(g.devices) {
		if d.Name == g.Name || g.part(d) == 1 {
			g.memory, g.whole = memoryOf(d), nodeTakesPods && !deviceset.Tainted(d)
			break
		}
		sum += memoryOf(d)
	}
	g.memory = cmp.Or(g.memory, sum)
	g.smallestLarge = sync.OnceValue(func() int64 {
		least := g.memory
		for _, d := range g.devices {
			if g.isLarge(d) {
				least = min(least, memoryOf(d))
			}
		}
		return least
	})
	g.open = nodeTakesPods && slices.ContainsFunc(g.devices, func(d *resourceapi.Device) bool { return !deviceset.Tainted(d) })
}

func memoryOf(d *resourceapi.Device) int64 {
	memory := d.Capacity[devicemodel.CapacityMemory].Value
	return memory.Value()
}

// part is the fraction of the GPU that a device is, 0 if no counters say so.
func (g *gpu) part(d *resourceapi.Device) float64 {
	if len(d.ConsumesCounters) == 0 {
		return 0
	}
	return devicemodel.PartOfGPU(d.ConsumesCounters[0].Counters, g.counters)
}

// isLarge says whether a device is a partition of at least half the GPU that a new pod may get.
func (g *gpu) isLarge(d *resourceapi.Device) bool {
	return d.Name != g.Name && !deviceset.Tainted(d) && g.part(d) >= 0.5
}

// region is a set of a GPU's memory slices.
type region uint32

const everywhere = ^region(0)

func regionOf(d *resourceapi.Device) (r region) {
	if len(d.ConsumesCounters) == 0 {
		return everywhere
	}
	for _, slice := range devicemodel.MemorySlices(d.ConsumesCounters[0].Counters) {
		r |= 1 << slice
	}
	return r
}

func profileOf(d *resourceapi.Device) string {
	if profile := d.Attributes[devicemodel.AttributeProfile].StringValue; profile != nil {
		return *profile
	}
	return ""
}
