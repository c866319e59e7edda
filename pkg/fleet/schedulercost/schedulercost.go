// Package schedulercost tells a large cluster what sharing and partitions cost kube-scheduler, and what to set.
//
// It quotes no figures: those of "make bench-scheduler" hold for one cluster and vary between runs.
// It does no I/O, and must not know which command asks.
package schedulercost

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/version"
)

// From these sizes on, a cause at least doubles the CPU time for a pod with one GPU or with eight.
// docs/development/benchmarks.md has the measurement.
const (
	// LargeGPUs is the size below which even the multiplied time is short, so nothing is said.
	LargeGPUs      = 200
	manyShareable  = 500
	manyPartitions = 500
	manyCounters   = 1000
)

// Node is what one node publishes, or will.
type Node struct {
	Name string
	GPUs int
	// Partitions are those that are created on demand. Withdrawn ones cost nothing, and do not count.
	Partitions int
	// Profiles is the number of their profiles, or 0 if that is not known.
	Profiles int
	// Counters is true if its GPUs consume counters, as an A100 does even while it offers no partition.
	Counters bool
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
	// NoSharing and NoPartitions are true if the remedy is to turn that off, because no pod uses it.
	NoSharing, NoPartitions bool
}

// sharesAreCheap is the release from which kube-scheduler no longer compares each device of a node with
// all shares in the cluster (IsDeviceAllocated in k8s.io/dynamic-resource-allocation/structured).
// The comparison came with https://github.com/kubernetes/kubernetes/pull/139040.
var sharesAreCheap = version.MajorMinor(1, 38)

// Advise returns the advice for a cluster whose API server has a version such as "v1.37.2"; one that
// cannot be parsed counts as the newest. It returns false for a cluster that is small or set well.
func Advise(kubernetes string, nodes []Node, use Use) (Advice, bool) {
	var gpus, shareable, counters, partitions int
	for _, n := range nodes {
		gpus += n.GPUs
		partitions += n.Partitions
		// Replicas that are only offered count as used, because an administrator has asked for them.
		use.Shares = use.Shares || n.Replicas
		if n.Shareable {
			shareable += n.GPUs
		}
		if n.Counters {
			counters += n.GPUs
		}
	}

	v, err := version.ParseGeneric(kubernetes)
	old := err == nil && v.LessThan(sharesAreCheap)
	scansShares := old && shareable >= manyShareable
	// A published partition costs about as much as a whole GPU, and a GPU's counters twice as much.
	examinesPartitions := partitions >= max(manyPartitions, gpus)
	checksCounters := old && counters >= max(manyCounters, gpus/2) && !use.Partitions

	var causes []cause
	if scansShares {
		causes = append(causes, cause{sharingCost, use.sharingRemedy(), func(n Node) bool { return n.Shareable }})
	}
	if remedy := use.partitionsRemedy(nodes); remedy != "" && (examinesPartitions || checksCounters) {
		causes = append(causes, cause{partitionsCost, remedy, func(n Node) bool { return n.Partitions > 0 || (checksCounters && n.Counters) }})
	}
	// Turning published partitions off saves more than turning sharing off. Fewer profiles, or counters alone, save less.
	if use.Shares || (examinesPartitions && !use.Partitions) {
		slices.Reverse(causes)
	}

	if gpus < LargeGPUs || len(causes) == 0 {
		return Advice{}, false
	}

	advice := adviceOn(causes, nodes, gpus)
	if !use.Incomplete {
		advice.NoSharing = scansShares && !use.Shares
		advice.NoPartitions = (examinesPartitions || checksCounters) && !use.Partitions
	}
	return advice, true
}

type cause struct {
	cost, remedy string
	isOn         func(Node) bool
}

const (
	sharingCost    = "Before Kubernetes 1.38, kube-scheduler compares a node's devices with all shares in the cluster, and a GPU that is held whole counts as a share."
	partitionsCost = "For each pod, kube-scheduler examines the partitions and counters of all GPUs that support MIG. Partitions also take memory in the API server, and space in etcd."
)

func adviceOn(causes []cause, nodes []Node, gpus int) Advice {
	a := Advice{Cost: fmt.Sprintf("This cluster has %d GPUs, and its settings multiply kube-scheduler's CPU time.", gpus)}
	for _, c := range causes {
		a.Cost += " " + c.cost
		a.Remedy += c.remedy + " "
	}
	a.Remedy += "Pods that need what you turn off would stay Pending, so check the workloads that are not running now. See docs/guides/large-clusters.md."

	for _, n := range nodes {
		if slices.ContainsFunc(causes, func(c cause) bool { return c.isOn(n) }) {
			a.Nodes = append(a.Nodes, n.Name)
		}
	}
	return a
}
