package defrag

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/simulate"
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
	// open says that new pods can get some device of it, and whole that one such device is all of it.
	open, whole bool

	holds []hold
	use   use
	// partitionRooms remembers the room beside each set of partitions.
	partitionRooms map[uint64]partitionRoom
}

// kind is the way in which a GPU is held. The ways exclude each other.
type kind int

const (
	unused kind = iota
	asWhole
	asShares
	asPartitions
)

// use sums up the holds of a GPU.
type use struct {
	kind kind
	// left is the memory that nobody holds, and largest the most that one more claim can get, in bytes.
	left, largest int64
	// large is how many large partitions fit, and profile the largest of them.
	large   int
	profile string
}

// partitionRoom is what can still be created on a GPU.
type partitionRoom struct {
	largest int64
	large   int
	profile string
}

// leavingTaints are what Karpenter and Cluster Autoscaler put on a node that they are about to remove.
var leavingTaints = []string{"karpenter.sh/disrupted", "ToBeDeletedByClusterAutoscaler"}

func takesPods(n *corev1.Node) bool {
	return !n.Spec.Unschedulable && n.DeletionTimestamp == nil &&
		!slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool { return slices.Contains(leavingTaints, t.Key) }) &&
		!slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status != corev1.ConditionTrue
		})
}

func tainted(d *resourceapi.Device) bool {
	return slices.ContainsFunc(d.Taints, func(t resourceapi.DeviceTaint) bool {
		return t.Effect == resourceapi.DeviceTaintEffectNoSchedule || t.Effect == resourceapi.DeviceTaintEffectNoExecute
	})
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
			name := gpuOf(d.Name)
			g := n.gpu(name)
			if g == nil {
				g = &gpu{GPU: GPU{Node: n.Name, Name: name}, node: n, counters: counters[name]}
				n.gpus = append(n.gpus, g)
			}
			g.devices = append(g.devices, d)
		}
	}
	for _, g := range n.gpus {
		g.describe(takesPods(n.Node) && !n.unsettled)
	}
}

// Settled says whether the slices of one pool are all there, and of one generation. Until then
// kube-scheduler allocates nothing from it.
func Settled(pool []*resourceapi.ResourceSlice) bool {
	return !slices.ContainsFunc(pool, func(s *resourceapi.ResourceSlice) bool {
		return s.Spec.Pool != pool[0].Spec.Pool || s.Spec.Pool.ResourceSliceCount != int64(len(pool))
	})
}

// gpuOf names the GPU of one of the driver's devices. [devicemodel.Parse] would take a second for a
// large cluster.
func gpuOf(device string) string {
	name, _, _ := strings.Cut(device, "-mig-")
	return name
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
			g.memory, g.whole = memoryOf(d), nodeTakesPods && !tainted(d)
			break
		}
		sum += memoryOf(d)
	}
	g.memory = cmp.Or(g.memory, sum)
	g.open = nodeTakesPods && slices.ContainsFunc(g.devices, func(d *resourceapi.Device) bool { return !tainted(d) })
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
	return d.Name != g.Name && !tainted(d) && g.part(d) >= 0.5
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

// free says whether a new pod could get all of it.
func (g *gpu) free() bool { return g.whole && len(g.holds) == 0 }

// partlyUsed says whether it has shares or partitions, and new pods could get the rest.
func (g *gpu) partlyUsed() bool {
	return g.open && (g.use.kind == asShares || g.use.kind == asPartitions)
}

// measure brings its use up to date with its holds.
func (g *gpu) measure() {
	u := use{left: g.memory}
	for _, h := range g.holds {
		u.kind, u.left = h.kind, u.left-h.memory
	}
	switch {
	case u.kind == asWhole:
		u.left = 0
	case u.kind == asShares && hasNoMoreShares(g.holds):
		u.largest = -1
	case u.kind == asShares || g.free():
		u.largest = u.left
	case g.open:
		room := g.partitionRoom()
		u.largest, u.large, u.profile = max(room.largest, g.leftInPartitions()), room.large, room.profile
	}
	g.use = u
}

// hasNoMoreShares is for the holds of one device.
func hasNoMoreShares(holds []hold) bool {
	shares, limited := holds[0].device.Capacity[devicemodel.CapacityShares]
	return limited && shares.Value.CmpInt64(int64(len(holds))) <= 0
}

// leftInPartitions is the most memory that one more share can get of a partition that exists.
func (g *gpu) leftInPartitions() (most int64) {
	for _, h := range g.holds {
		if !h.share {
			continue
		}
		left := memoryOf(h.device)
		for _, other := range g.holds {
			if other.device == h.device {
				left -= other.memory
			}
		}
		most = max(most, left, 1) // Replicas take no memory.
	}
	return most
}

func (g *gpu) partitionRoom() partitionRoom {
	var held []*resourceapi.Device
	var key uint64
	for _, h := range g.holds {
		if !slices.Contains(held, h.device) {
			held, key = append(held, h.device), key^mix(h.index)
		}
	}
	room, known := g.partitionRooms[key]
	if known {
		return room
	}
	var taken region
	for _, d := range simulate.WithRoom(g.counters, g.devices, held) { // smallest first
		if d.Name == g.Name || tainted(d) {
			continue
		}
		room.largest = max(room.largest, memoryOf(d))
		if !g.isLarge(d) {
			continue
		}
		room.profile = profileOf(d)
		if r := regionOf(d); taken&r == 0 {
			taken, room.large = taken|r, room.large+1
		}
	}
	if g.partitionRooms == nil {
		g.partitionRooms = map[uint64]partitionRoom{}
	}
	g.partitionRooms[key] = room
	return room
}

// mayTake is a quick test that is false only if no replacement gets the like of a hold here.
func (g *gpu) mayTake(h hold) bool {
	return g.open && (g.use.kind == unused || g.use.kind == h.kind && h.kind != asWhole) && g.use.largest >= h.memory
}

// mix makes a hash of numbers, with the finalizer of SplitMix64.
func mix(numbers ...int) (h uint64) {
	for _, n := range numbers {
		h += uint64(n) + 0x9e3779b97f4a7c15
		h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
		h = (h ^ h>>27) * 0x94d049bb133111eb
		h ^= h >> 31
	}
	return h
}
