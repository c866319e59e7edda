package defrag

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// use sums up the allocations of a GPU.
type use struct {
	kind deviceset.Use
	// left is the memory that nobody holds, and largest the most that one more claim can get, in bytes.
	left, largest int64
	// besideLarge is the most that it can get without taking the room of a large partition.
	besideLarge int64
	// large is how many large partitions fit, and profile the largest of them.
	large   int
	profile string
}

// partitionRoom is what can still be created on a GPU.
type partitionRoom struct {
	largest, besideLarge int64
	large                int
	profile              string
}

// free says whether a new pod could get all of it.
func (g *gpu) free() bool { return g.whole && len(g.allocations) == 0 }

// partlyUsed says whether it has shares or partitions, and new pods could get the rest.
func (g *gpu) partlyUsed() bool {
	return g.open && (g.use.kind == deviceset.Shared || g.use.kind == deviceset.Partitioned)
}

// measure brings its use up to date with its allocations.
func (g *gpu) measure() {
	u := use{left: g.memory}
	for _, h := range g.allocations {
		u.kind, u.left = h.kind, u.left-h.memory
	}
	switch {
	case u.kind == deviceset.Whole:
		u.left = 0
	case u.kind == deviceset.Shared && hasNoMoreShares(g.allocations):
		u.largest = -1
	case u.kind == deviceset.Shared || g.free():
		u.largest = u.left
	case g.open:
		room := g.partitionRoom()
		u.largest, u.large, u.profile = max(room.largest, g.leftInPartitions()), room.large, room.profile
		u.besideLarge = max(room.besideLarge, g.leftInPartitions())
	}
	g.use = u
}

// hasNoMoreShares is for the allocations of one device.
func hasNoMoreShares(allocations []allocation) bool {
	shares, limited := allocations[0].device.Capacity[devicemodel.CapacityShares]
	return limited && shares.Value.CmpInt64(int64(len(allocations))) <= 0
}

// leftInPartitions is the most memory that one more share can get of a partition that exists.
func (g *gpu) leftInPartitions() (most int64) {
	for _, h := range g.allocations {
		if !h.share {
			continue
		}
		left := memoryOf(h.device)
		for _, other := range g.allocations {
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
	// The key is the set of held devices, on which alone the answer depends: a GPU's devices and taints do
	// not change during a plan.
	var key uint64
	for _, h := range g.allocations {
		if !slices.Contains(held, h.device) {
			held, key = append(held, h.device), key^mix(h.index)
		}
	}
	room, known := g.partitionRooms[key]
	if known {
		return room
	}
	var taken region
	fitting := slices.DeleteFunc(deviceset.WithRoom(g.counters, g.devices, held), func(d *resourceapi.Device) bool { return d.Name == g.Name || deviceset.Tainted(d) })
	for _, d := range fitting { // smallest first
		room.largest = max(room.largest, memoryOf(d))
		if !g.isLarge(d) {
			continue
		}
		room.profile = profileOf(d)
		if r := regionOf(d); taken&r == 0 {
			taken, room.large = taken|r, room.large+1
		}
	}
	for _, d := range fitting {
		if taken == 0 || regionOf(d)&taken == 0 {
			room.besideLarge = max(room.besideLarge, memoryOf(d))
		}
	}
	if g.partitionRooms == nil {
		g.partitionRooms = map[uint64]partitionRoom{}
	}
	g.partitionRooms[key] = room
	return room
}

// vacancy is what a GPU has for one more claim.
type vacancy struct {
	// largest is in bytes, and negative if the GPU takes no claim.
	largest int64
	kind    deviceset.Use
	free    bool
}

func (g *gpu) vacancy() vacancy {
	if !g.open || g.use.kind == deviceset.Whole {
		return vacancy{largest: -1}
	}
	return vacancy{g.use.largest, g.use.kind, g.free()}
}

// mayTake is false only if no replacement gets the like of an allocation here: it needs as much memory,
// and the ways to use a GPU exclude each other.
func (v vacancy) mayTake(h *allocation) bool {
	return v.largest >= h.memory && (v.kind == deviceset.Unused || v.kind == h.kind)
}
