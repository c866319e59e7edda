// Package podevent names the Events that the kubelet plugin writes about pods, and that other programs
// read. docs/reference/events.md says what each means.
package podevent

// The reasons of the Events.
const (
	MemoryOverrun         = "MemoryOverrun"
	OverrunKilled         = "OverrunKilled"
	NeighborOverrun       = "NeighborOverrun"
	HostProcessUsesMemory = "HostProcessUsesMemory"
	GPUProblem            = "GPUProblem"
	MPSDaemonEnded        = "MPSDaemonEnded"
)
