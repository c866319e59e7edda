// Package schedulercost tells a large cluster what its partitions cost kube-scheduler, and what to set.
//
// It knows what nodes publish and the results of "make bench-scheduler". It does no I/O, and must not
// know which command asks.
package schedulercost

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/version"
)

// A cluster is told nothing unless it has this many GPUs, and as many costly partitions.
const (
	LargeGPUs      = 500
	manyPartitions = 500
)

// Node is what one node publishes, or will.
type Node struct {
	Name string
	GPUs int
	// Partitions are those that are created on demand. Withdrawn ones cost nothing, and do not count.
	Partitions int
	// Shareable is true if claims hold its devices as shares.
	Shareable bool
	// PartitionsFirst is true if a partition is published before a whole GPU.
	PartitionsFirst bool
}

// Advice is for the administrator.
type Advice struct {
	// Nodes are those that cause the cost.
	Nodes []string
	// Cost says what the cluster pays, and Remedy what to set.
	Cost, Remedy string
}

// ratios are the scheduler's CPU time for one GPU on a node with 0, 4 and 7 of 8 held, relative to no
// partitions, as in the headline of docs/development/benchmarks.md.
type ratios [3]float64

func (r ratios) String() string { return fmt.Sprintf("%g, %g or %g times", r[0], r[1], r[2]) }

var (
	default137            = ratios{122, 44, 12}
	noShares137           = ratios{5.5, 2.8, 2.1}
	noSharesWholeFirst137 = ratios{2, 0.8, 0.4}
	default138            = ratios{25, 8.5, 5}
	wholeFirst138         = ratios{20, 5, 2.5}
)

// sharesAreCheap is the release from which kube-scheduler no longer compares each device of a node with
// all shares in the cluster (IsDeviceAllocated in k8s.io/dynamic-resource-allocation/structured).
var sharesAreCheap = version.MajorMinor(1, 38)

const (
	measured = "In a measured cluster of 1,000 nodes of 8 H100, trying a pod on a node with 0, 4 or 7 GPUs held took %s as much CPU as without partitions (all profiles, Kubernetes %s)."
	fewer    = "If no pod uses partitions, set partitions.enabled=false; if pods use few profiles, list them in partitions.profiles. " +
		"If no claim needs partitions of several free GPUs, set partitions.freeGPUs=1."
	reorder = "Set partitions.wholeGPUsFirst=true, which makes that %s, unless a DeviceClass of yours selects both GPUs and partitions. " + fewer
	guide   = " See docs/guides/large-clusters.md."
)

// Advise returns the advice for a cluster whose API server has a version such as "v1.37.2"; one that
// cannot be parsed counts as the newest. It returns false for a cluster that is small or set well.
func Advise(kubernetes string, nodes []Node) (Advice, bool) {
	var gpus, shareable int
	for _, n := range nodes {
		gpus += n.GPUs
		if n.Shareable {
			shareable += n.GPUs
		}
	}
	v, err := version.ParseGeneric(kubernetes)
	old := err == nil && v.LessThan(sharesAreCheap)
	// The shares of all nodes count, also of those without partitions, and the order hardly matters.
	scansShares := old && shareable >= LargeGPUs

	var a Advice
	partitions := 0
	for _, n := range nodes {
		if n.Partitions > 0 && (scansShares || n.PartitionsFirst) {
			a.Nodes, partitions = append(a.Nodes, n.Name), partitions+n.Partitions
		}
	}
	if gpus < LargeGPUs || partitions < manyPartitions {
		return Advice{}, false
	}
	const examines = "kube-scheduler examines a GPU's partitions before the GPU itself. "
	switch {
	case scansShares:
		a.Cost = "Before Kubernetes 1.38, kube-scheduler compares each published partition with all shares in the cluster, and a GPU that is held whole counts as a share. " +
			fmt.Sprintf(measured, default137, "1.37")
		a.Remedy = fmt.Sprintf("%s If no pod uses shares or replicas, set sharing.enabled=false (%s). Otherwise upgrade to Kubernetes 1.38 and set partitions.wholeGPUsFirst=true (%s).",
			fewer, noShares137, wholeFirst138)
	case old:
		a.Cost, a.Remedy = examines+fmt.Sprintf(measured, noShares137, "1.37, without shares"), fmt.Sprintf(reorder, noSharesWholeFirst137)
	default:
		a.Cost, a.Remedy = examines+fmt.Sprintf(measured, default138, "1.38"), fmt.Sprintf(reorder, wholeFirst138)
	}
	a.Cost, a.Remedy = fmt.Sprintf("This cluster has %d GPUs. %s", gpus, a.Cost), a.Remedy+guide
	return a, true
}
