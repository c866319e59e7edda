// Package podevent names the Events that one program of Apportion writes about pods, and that another
// reads. docs/reference/events.md says what each means.
package podevent

// The reasons of the Events.
const (
	MemoryOverrun         = "MemoryOverrun"
	OverrunKilled         = "OverrunKilled"
	NeighborOverrun       = "NeighborOverrun"
	HostProcessUsesMemory = "HostProcessUsesMemory"
	MPSDaemonEnded        = "MPSDaemonEnded"
	Preempting            = "Preempting"
	WouldPreempt          = "WouldPreempt"
	NotPreempting         = "NotPreempting"
	Preempted             = "Preempted"
	Defragmenting         = "Defragmenting"
	ApplicationError      = "ApplicationError"
	// GPUProblem does not say how grave the problem is, so GPUUnhealthy accompanies it for a fault.
	GPUProblem   = "GPUProblem"
	GPUUnhealthy = "GPUUnhealthy"
)
