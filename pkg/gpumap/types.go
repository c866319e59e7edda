// Package gpumap is the map of a cluster's GPUs, which the page, its API and "apportion top" all
// show. It is pure, and has no opinion of its own: holders and fractions come from package
// ownership, plans from package simulate, and reasons from package why.
//
// Positions and amounts are fractions of a GPU's memory, or of its replicas where it has them, from
// 0 to 1. Values are shared between maps and must not be changed.
package gpumap

import (
	"time"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/why"
)

// Map is a snapshot of a cluster.
type Map struct {
	// StaleSince is when watching the cluster started to fail.
	StaleSince time.Time `json:"staleSince,omitzero"`
	// Changed is when the last change of the cluster's objects was seen. An [Advice] is current for as
	// long as this is what it was when the advice was asked for.
	Changed time.Time `json:"changed,omitzero"`
	// ReasonsFrom is set while the cluster has changes that the reasons of Pending may not cover. It is
	// the time of the first.
	ReasonsFrom time.Time `json:"reasonsFrom,omitzero"`
	Warnings    []string  `json:"warnings"`
	// Nodes are those with GPUs or with a problem, by name.
	Nodes []*Node `json:"nodes,omitzero"`
	// Pending are the pods that wait for devices, the oldest first.
	Pending []Pending `json:"pending,omitzero"`
	Totals  Totals    `json:"totals"`
	// Usage has an entry for each GPU with metrics, keyed by UUID.
	Usage map[string]Usage `json:"usage,omitzero"`
	// History is the last hour, with a sample for every ten seconds, the oldest first.
	History []Sample `json:"history,omitzero"`
}

// Node is a node with its GPUs.
type Node struct {
	Name          string `json:"name"`
	Pool          string `json:"pool,omitempty"`
	Zone          string `json:"zone,omitempty"`
	InstanceType  string `json:"instanceType,omitempty"`
	DriverVersion string `json:"driverVersion,omitempty"`
	// Stage, Problem and Migration come from its GPUNode.
	Stage     string `json:"stage,omitempty"`
	Problem   string `json:"problem,omitempty"`
	Migration string `json:"migration,omitempty"`
	// Closed says why it takes no pods: "cordoned", "not ready", "being removed" or "gone".
	Closed string `json:"closed,omitempty"`
	// Reserved is set while preemption keeps other pods off the node.
	Reserved *Reservation `json:"reserved,omitempty"`
	// GPUs are in the order of their PCI addresses.
	GPUs []GPU `json:"gpus"`
}

// Reservation says for whom a node is reserved, and until when at the latest. It is empty if the node
// has only the taint.
type Reservation struct {
	// Pods are those that the viewer may see.
	Pods  []PodName `json:"pods,omitempty"`
	Until time.Time `json:"until,omitzero"`
}

// State describes a GPU in one word.
type State string

// The states.
const (
	Free    State = "free"
	Partial State = "partial"
	Full    State = "full"
	// Blocked GPUs are healthy, but new claims cannot get any part of them.
	Blocked State = "blocked"
	Broken  State = "broken"
)

// GPU is a physical GPU.
type GPU struct {
	Name        string `json:"name"`
	UUID        string `json:"uuid,omitempty"`
	Product     string `json:"product,omitempty"`
	MemoryBytes int64  `json:"memoryBytes,omitempty"`
	State       State  `json:"state"`
	Parts
	Health *Health `json:"health,omitempty"`
	// Emptying says that it takes no new claims for now, as "apportion defrag" or preemption frees it.
	Emptying bool `json:"emptying,omitempty"`
	// Note has the cause and the remedy if the NVIDIA driver hangs or refuses to create partitions, or if
	// the node publishes no GPUs at the moment.
	Note string `json:"note,omitempty"`
	// Taints are the taints on any of its devices, as "key=value:effect".
	Taints []string `json:"taints,omitempty"`
	// Holds are in the order of their positions.
	Holds []Hold `json:"holds,omitempty"`
	// Fragments are spans of free memory that no offered partition fits into.
	Fragments []Span `json:"fragments,omitempty"`
}

// Parts add up to 1 for a GPU, and to the number of GPUs in totals. A broken GPU is all Broken.
type Parts struct {
	Used       float64 `json:"used,omitempty"`
	Free       float64 `json:"free,omitempty"`
	Fragmented float64 `json:"fragmented,omitempty"`
	Blocked    float64 `json:"blocked,omitempty"`
	Broken     float64 `json:"broken,omitempty"`
}

// Health is what is wrong with a GPU, in the words of docs/guides/health.md.
type Health struct {
	State  string    `json:"state"`
	Action string    `json:"action,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	// Cause is the cause and the remedy, or the command that shows the cause.
	Cause string `json:"cause,omitempty"`
	// Partitions are the devices that it concerns. It is empty if it concerns the whole GPU.
	Partitions []string `json:"partitions,omitempty"`
}

// Span is a stretch of a GPU's memory.
type Span struct {
	Start float64 `json:"start"`
	Size  float64 `json:"size"`
}

// Hold is the part of a GPU that one claim holds. A partition lies at its placement; shares have no
// fixed position, and lie side by side from the start of their device, oldest first.
type Hold struct {
	Span
	// Kind is "gpu", "partition", "share" of either, or "admin" for access that takes nothing.
	Kind string `json:"kind"`
	// Profile is set for a partition, and UUID is its MIG device's UUID once that is created.
	Profile string `json:"profile,omitempty"`
	UUID    string `json:"uuid,omitempty"`
	// Memory is the memory of a share, as a quantity; empty if it takes none.
	Memory string `json:"memory,omitempty"`
	// Compute is the part of the GPU's compute that a share reserves, such as "60%"; empty for none.
	Compute string `json:"compute,omitempty"`
	// Replicas is "1 of 4" for a share of a device that has replicas.
	Replicas string `json:"replicas,omitempty"`
	// Faulty says that its partition has a fault, which the rest of the GPU does not have.
	Faulty bool `json:"faulty,omitempty"`
	// Holder is empty if the viewer may not know it.
	Holder
}

// Holder is who has a device.
type Holder struct {
	Namespace string `json:"namespace,omitempty"`
	Claim     string `json:"claim,omitempty"`
	Request   string `json:"request,omitempty"`
	// ID finds the holder in metrics without names.
	ID    HoldID    `json:"-"`
	Since time.Time `json:"since,omitzero"`
	Pods  []Pod     `json:"pods,omitempty"`
}

// Pod uses a device.
type Pod struct {
	Name  string `json:"name"`
	State string `json:"state,omitempty"`
	// Workload is "Kind/name".
	Workload   string   `json:"workload,omitempty"`
	Containers []string `json:"containers,omitempty"`
}

// Pending is a pod that waits for devices.
type Pending struct {
	Namespace string    `json:"namespace"`
	Name      string    `json:"name"`
	UID       types.UID `json:"uid"`
	Since     time.Time `json:"since"`
	// Workload is "Kind/name".
	Workload string `json:"workload,omitempty"`
	// Why is nil until it has been worked out.
	Why *Why `json:"why,omitempty"`
}

// Why is what "apportion explain" says.
type Why struct {
	// Pod is the one that was explained, which may be another replica.
	Pod string `json:"pod"`
	// Text is the answer in the user's words. Outside an [Advice], no search for room went into it.
	Text *why.Text `json:"text,omitempty"`
	// Summary, Nodes and InstanceTypes are the details in the planner's words, a line for each reason.
	Summary       string   `json:"summary"`
	Nodes         []string `json:"nodes,omitempty"`
	InstanceTypes []string `json:"instanceTypes,omitempty"`
}

// Usage is the measurements of a GPU; nil where there is no measurement.
type Usage struct {
	// Utilization is from 0 to 1.
	Utilization *float64 `json:"utilization,omitempty"`
	MemoryBytes *float64 `json:"memoryBytes,omitempty"`
	// Idle says that at least one of the GPU's holders is idle, as "apportion owners --idle" defines that.
	Idle bool `json:"idle,omitempty"`
	// IdleHolds says which they are; with nil, Idle applies to all. A viewer gets only those that it may see.
	IdleHolds []IdleHold `json:"idleHolds,omitempty"`
}

// Sum is over some GPUs, in whole GPUs.
type Sum struct {
	Name string `json:"name,omitempty"`
	GPUs int    `json:"gpus,omitempty"`
	Parts
	// Idle is the part of Used whose holders are idle.
	Idle float64 `json:"idle,omitempty"`
}

// Totals are over the cluster.
type Totals struct {
	Sum
	Pending int `json:"pending"`
	// Namespaces has one unnamed entry for all namespaces that the viewer may not see.
	Namespaces []Sum `json:"namespaces"`
	Products   []Sum `json:"products"`
}

// Sample is the totals at one point in time.
type Sample struct {
	Time time.Time `json:"time"`
	Parts
	Pending int `json:"pending"`
}
