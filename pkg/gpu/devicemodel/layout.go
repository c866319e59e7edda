package devicemodel

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// layout is what one GPU offers: partitions, itself, or both for the scheduler to choose.
type layout struct {
	// whole says whether the GPU is offered as a whole.
	whole bool
	// partitions are offered, or hold a claim, in publishing order.
	partitions []partition
	// counters are those of the GPU's counter set.
	counters amounts
	// nothing says why the GPU offers nothing, and is empty if it offers something.
	nothing string
}

// layOut works out what a GPU offers.
func layOut(name Name, gpu inventory.GPU, policy Policy) layout {
	profiles := usableProfiles(gpu.MIG)
	l := layout{counters: gpuCounters(profiles, gpu.MemoryBytes)}
	possible := possiblePartitions(name, profiles, l.counters)
	foreign := foreignPartitions(name, gpu.MIG, profiles, l.counters)
	l.counters.coverMemory(slices.Concat(possible, foreign))
	claimed := policy.claimedPartitions(name, gpu.UUID)

	on, fixed := gpu.MIG.Enabled != nil && *gpu.MIG.Enabled, gpu.MIG.ModeNeedsReset || gpu.VGPU
	// A partition whose place is not known may lie anywhere, so nothing that is not in use
	// already is offered.
	unclear := gpu.MIG.Problem != "" || anyUnclear(claimed, possible, foreign)
	l.whole = len(gpu.MIG.Instances) == 0 && !unclear && !(on && fixed) && !(policy.NoPartitions && len(claimed) > 0)
	offered := !unclear && (on || !fixed) && !gpu.VGPU && !(l.whole && policy.keepsWhole(policy.sharingOf(gpu)))

	for _, p := range foreign {
		l.takeOut(p)
	}
	possible = slices.DeleteFunc(possible, func(p partition) bool {
		return !l.counters.fits(p.takes) || slices.ContainsFunc(gpu.MIG.Instances, p.overlaps)
	})
	fitting := fittingClaims(claimed, possible, l.counters)
	for _, p := range foreign {
		if p.uuid != "" {
			l.partitions = append(l.partitions, p)
		}
	}
	for _, p := range possible {
		_, isClaimed := claimed[p.name]
		p.offered = offered && policy.offers(p.profile.Name)
		if fitting[p.name] || p.offered && !isClaimed {
			l.partitions = append(l.partitions, p)
		}
	}
	for i := range l.partitions {
		p := &l.partitions[i]
		if c, ok := claimed[p.name]; ok {
			p.claimed, p.missing, p.instances = true, c.missing, append(p.instances, c.instances...)
		}
	}
	slices.SortStableFunc(l.partitions, comparePartitions)
	if !l.whole && len(l.partitions) == 0 {
		l.nothing = nothingReason(gpu, policy, on && fixed)
	}
	return l
}

// takeOut removes the resources of an instance that somebody else made from the counter set,
// except its memory and memory slices. The instance's own device consumes those, so that quotas can
// charge it, and the scheduler can tell a device with shares from a free one whatever happens to its
// other properties.
func (l *layout) takeOut(foreign partition) {
	kept := memorySlices(foreign.placement)
	for counter, n := range foreign.takes {
		if kept[counter] == 0 && counter != CounterMemory {
			l.counters[counter] = max(0, l.counters[counter]-n)
			delete(foreign.takes, counter)
		}
	}
}

// anyUnclear says whether a partition in use cannot be described, because the GPU's
// profiles cannot be read.
func anyUnclear(claimed map[Name]claimedPartition, known ...[]partition) bool {
	for name, c := range claimed {
		isKnown := slices.ContainsFunc(slices.Concat(known...), func(p partition) bool { return p.name == name })
		if !isKnown && !c.missing {
			return true
		}
	}
	return false
}

// fittingClaims returns the claimed partitions that fit together, those that exist before those
// that are missing.
//
// The scheduler must never see more of a counter in use than its set has: it would then
// give out no device of the node that consumes counters, on any GPU, as its allocator
// compares all counters of the pool (checkAvailableCounters). A missing partition can
// cause that, since somebody else may have made another one in its place. It is left out
// then, and its claim with it.
func fittingClaims(claimed map[Name]claimedPartition, possible []partition, total amounts) map[Name]bool {
	left, fitting := maps.Clone(total), map[Name]bool{}
	for _, missing := range []bool{false, true} {
		for _, p := range possible {
			if c, ok := claimed[p.name]; ok && c.missing == missing && left.fits(p.takes) {
				left.subtract(p.takes)
				fitting[p.name] = true
			}
		}
	}
	return fitting
}

// nothingReason says why a GPU offers nothing and, where possible, what to do. CUDA does
// not see the whole of a GPU in MIG mode.
func nothingReason(gpu inventory.GPU, policy Policy, needsReset bool) string {
	device := cmp.Or(gpu.PCIBusID, gpu.UUID)
	if gpu.MIG.Problem != "" {
		return gpu.MIG.Problem
	}
	if gpu.VGPU && len(gpu.MIG.Instances) == 0 {
		return "it is in MIG mode without a partition, and " + guestReason + ": give the virtual machine another vGPU type"
	}
	if n := len(gpu.MIG.Instances); n > 0 {
		return fmt.Sprintf("it is in MIG mode with %d GPU instance(s) created outside Apportion, none of which can be used as a device: create a compute instance in each (nvidia-smi mig -cci -i %[2]s), or destroy them (nvidia-smi mig -dci -i %[2]s; nvidia-smi mig -dgi -i %[2]s) and disable the mode (nvidia-smi -i %[2]s -mig 0, after apportion device release)", n, device)
	}
	if !needsReset {
		return "claims still hold partitions of it, which cannot be described: its MIG profiles cannot be read now"
	}
	why := "its MIG profiles cannot be read"
	if policy.NoPartitions {
		why = "this node offers no partitions"
	} else if len(policy.Profiles) > 0 {
		why = fmt.Sprintf("it has none of the profiles that this node offers (%s)", strings.Join(policy.Profiles, ", "))
	}
	return fmt.Sprintf("it is in MIG mode, so it cannot be used whole, and %s: release the NVIDIA driver (apportion device release), disable the mode (nvidia-smi -i %s -mig 0) and reset the GPU", why, device)
}
