// Package schedulercost tells a large cluster what its partitions cost kube-scheduler, and what to set.
//
// It quotes no figures: those of "make bench-scheduler" hold for one cluster and vary between runs.
// It does no I/O, and must not know which command asks.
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
	// Replicas is true if one of its devices has replicas.
	Replicas bool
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

// sharesAreCheap is the release from which kube-scheduler no longer compares each device of a node with
// all shares in the cluster (IsDeviceAllocated in k8s.io/dynamic-resource-allocation/structured).
// The comparison came with https://github.com/kubernetes/kubernetes/pull/139040.
var sharesAreCheap = version.MajorMinor(1, 38)

// FewerPartitions is the advice where the profiles in use are not known.
const FewerPartitions = "If no pod uses partitions, set partitions.enabled=false; if pods use few profiles, list them in partitions.profiles."

// Sharing says whether a cluster uses shares or replicas.
type Sharing int

// What can be known about it.
const (
	SharingUnknown Sharing = iota
	SharingUnused
	SharingUsed
)

const withoutSharing = "set sharing.enabled=false and partitions.wholeGPUsFirst=true, which keeps all partition sizes."

var sharingAdvice = map[Sharing]string{
	SharingUnknown: "If no pod uses shares or replicas, " + withoutSharing,
	SharingUnused:  "No pod uses shares or replicas now. Unless other workloads need them, " + withoutSharing,
	SharingUsed:    "Shares or replicas are in use, so limit sharing to the nodes that need it.",
}

const (
	reorder = "Set partitions.wholeGPUsFirst=true, unless a DeviceClass of yours selects both GPUs and partitions. "
	guide   = " See docs/guides/large-clusters.md."
)

// Advise returns the advice for a cluster whose API server has a version such as "v1.37.2"; one that
// cannot be parsed counts as the newest. It returns false for a cluster that is small or set well.
// fewer is the advice on which partitions to offer.
func Advise(kubernetes string, nodes []Node, fewer string, sharing Sharing) (Advice, bool) {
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
	a.Cost, a.Remedy = "kube-scheduler examines a GPU's partitions before the GPU itself, which multiplies the CPU time of its allocator.", reorder+fewer
	if scansShares {
		a.Cost = "Before Kubernetes 1.38, kube-scheduler compares each published partition with all shares in the cluster, and a GPU that is held whole counts as a share. " +
			"Its allocator can then take tens of times as much CPU as without partitions."
		a.Remedy = fewer + " " + sharingAdvice[sharing] + " Otherwise upgrade to Kubernetes 1.38 and set partitions.wholeGPUsFirst=true."
	}
	a.Cost, a.Remedy = fmt.Sprintf("This cluster has %d GPUs. %s Partitions also take memory in the API server, and space in etcd.", gpus, a.Cost), a.Remedy+guide
	return a, true
}
