package catalog

import (
	"cmp"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// defaultMaxPods is the kubelet's default.
const defaultMaxPods = 110

// tiers take a fraction of each part of an amount.
type tiers []struct {
	upTo int64
	// perTenThousand is the fraction, in hundredths of a percent.
	perTenThousand int64
}

func (all tiers) of(amount int64) (taken int64) {
	var from int64
	for _, t := range all {
		taken += max(0, min(amount, t.upTo)-from) * t.perTenThousand / 10000
		from = t.upTo
	}
	return taken
}

// reservation is what a cloud's nodes keep for the kubelet and the system, as Karpenter's provider
// for that cloud computes it by default.
type reservation struct {
	milliCPU, memoryMiB tiers
	// fixedMiB includes the eviction threshold.
	fixedMiB, perPodMiB int64
}

var (
	cpuTiers    = tiers{{1000, 600}, {2000, 100}, {4000, 50}, {math.MaxInt64, 25}}
	memoryTiers = tiers{{4 << 10, 2500}, {8 << 10, 2000}, {16 << 10, 1000}, {128 << 10, 600}, {math.MaxInt64, 200}}

	reservedByEKS = reservation{milliCPU: cpuTiers, fixedMiB: 255 + 100, perPodMiB: 11}
	reservedByGKE = reservation{milliCPU: cpuTiers, memoryMiB: memoryTiers, fixedMiB: 100}
	reservedByAKS = reservation{milliCPU: tiers{{1000, 600}, {2000, 400}, {4000, 200}, {math.MaxInt64, 100}}, memoryMiB: memoryTiers, fixedMiB: 750}
)

// Capacity returns the CPUs and the memory that a node of the type reports, as far as they are
// known. Like Karpenter, it expects firmware and kernel to take 7.5% of the memory, which is
// rather more than they do.
func Capacity(t InstanceType) corev1.ResourceList {
	capacity := corev1.ResourceList{}
	if t.CPUs > 0 {
		capacity[corev1.ResourceCPU] = *resource.NewQuantity(int64(t.CPUs), resource.DecimalSI)
	}
	if t.MemoryMiB > 0 {
		capacity[corev1.ResourceMemory] = mebibytes(t.usableMiB())
	}
	return capacity
}

func (t InstanceType) usableMiB() int64 {
	memory := t.MemoryMiB
	if t.Cloud == AWS && t.Arch == "arm64" {
		memory -= 64 // The kernel's contiguous memory allocator keeps these.
	}
	return memory * 925 / 1000
}

func mebibytes(n int64) resource.Quantity {
	return *resource.NewQuantity(max(0, n)<<20, resource.BinarySI)
}

// Allocatable returns a cautious estimate of what pods can use on a node of the type: its [Capacity]
// less what its cloud reserves. Elsewhere it reserves as much as AKS, which is the most. It is nil
// if nothing is known of the type's size.
func Allocatable(t InstanceType) corev1.ResourceList {
	if t.CPUs == 0 && t.MemoryMiB == 0 && t.MaxPods == 0 {
		return nil
	}
	reserved, pods := reservedByAKS, int64(cmp.Or(t.MaxPods, defaultMaxPods))
	if c, public := clouds[t.Cloud]; public {
		reserved = c.reserved
	}
	allocatable := corev1.ResourceList{corev1.ResourcePods: *resource.NewQuantity(pods, resource.DecimalSI)}
	if milli := int64(t.CPUs) * 1000; milli > 0 {
		allocatable[corev1.ResourceCPU] = *resource.NewMilliQuantity(milli-reserved.milliCPU.of(milli), resource.DecimalSI)
	}
	if t.MemoryMiB > 0 {
		allocatable[corev1.ResourceMemory] = mebibytes(t.usableMiB() - reserved.memoryMiB.of(t.MemoryMiB) - reserved.fixedMiB - pods*reserved.perPodMiB)
	}
	if t.EFA > 0 {
		allocatable["vpc.amazonaws.com/efa"] = *resource.NewQuantity(int64(t.EFA), resource.DecimalSI)
	}
	return allocatable
}
