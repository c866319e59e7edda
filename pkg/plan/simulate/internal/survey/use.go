package survey

import (
	"slices"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
)

// use is the state of a GPU that suits a request and has no taint.
func (p Place) use(g *physical) diagnosis.State {
	if len(g.units) == 0 {
		return g.availability()
	}
	for _, u := range g.units {
		switch u.Use(p.allocations) {
		case deviceset.Partitioned:
			return diagnosis.Partitioned
		case deviceset.Whole:
			return diagnosis.HeldWhole
		case deviceset.Shared:
			if slices.ContainsFunc(g.devices, func(d device) bool { return sharesUsedUp(d, p.Held[u][d.ID]) }) {
				return diagnosis.NoShareLeft
			}
			return diagnosis.Shared
		}
	}
	return diagnosis.Free
}

func memoryLeft(d device, consumed deviceset.Amounts) int64 {
	name, _ := deviceset.MemoryOf(d.ID.Driver.String(), d.Spec)
	return max(0, d.Memory-new(consumed[name]).Value())
}

func sharesUsedUp(d device, consumed deviceset.Amounts) bool {
	limit, has := d.Spec.Capacity[devicemodel.CapacityShares]
	return has && limit.Value.Cmp(consumed[devicemodel.CapacityShares]) <= 0
}

// shareLeft is the most memory that a further share of a selected device could have.
func (p Place) shareLeft(g *physical) (most int64) {
	for _, d := range g.devices {
		if d.Match < allocator.TooSmall || !d.Shareable || d.Taint != nil || d.unit == nil {
			continue
		}
		consumed, held := p.Held[d.unit][d.ID]
		if deviceset.TakesShare(d.Spec, consumed) || !held && d.Memory > most && d.unit.HasRoom(p.Held, d.Spec) {
			most = max(most, memoryLeft(d, consumed))
		}
	}
	return most
}

// partitionLeft is the largest partition that could be had, whether it is selected or not.
func (p Place) partitionLeft(g *physical) (largest diagnosis.Offer) {
	size := 0.0
	for _, d := range g.devices {
		if _, held := p.Held[d.unit][d.ID]; held || d.Type != diagnosis.Partition || d.Taint != nil || d.unit == nil || d.Memory < largest.Amount {
			continue
		}
		// Of two profiles with the same memory, the one with more compute is the larger.
		compute := new(d.Spec.Capacity[devicemodel.CapacityMultiprocessors].Value).AsApproximateFloat64()
		if (d.Memory > largest.Amount || compute > size) && d.unit.HasRoom(p.Held, d.Spec) {
			largest, size = diagnosis.Offer{Amount: d.Memory, Profile: d.Profile}, compute
		}
	}
	return largest
}

// unused is the fraction of a GPU's memory that nobody holds, 0 if the GPU is not offered whole.
func (p Place) unused(g *physical) float64 {
	var whole, used int64
	counted := map[*resourceapi.Device]bool{}
	for _, d := range g.devices {
		if d.Type == diagnosis.GPU {
			whole = d.Memory
		}
		consumed, held := p.Held[d.unit][d.ID]
		if !held || counted[d.Spec] {
			continue
		}
		counted[d.Spec], used = true, used+d.Memory
		if d.Type == diagnosis.GPU {
			used -= memoryLeft(d, consumed)
		}
	}
	if whole == 0 {
		return 0
	}
	return float64(max(0, whole-used)) / float64(whole)
}
