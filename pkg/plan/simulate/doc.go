// Package simulate plans where pending pods go: on nodes that exist, and on node claims
// that become instance types. It asks package allocator for devices and keeps count of
// CPU, memory, pods and other resources itself.
//
// It is a pure function of its input. It knows the Kubernetes API, but no cluster, no
// file and no cloud: instance types come with the templates of what their drivers will
// publish.
//
// Of kube-scheduler's other rules, it implements those that can reject a node: node selectors and
// affinity, taints, resource requests, host ports, topology spread, affinity between pods, and
// volumes. It does not model preferences or preemption.
//
// The work is done by internal packages, each of which imports only those before it:
//
//	model     the input and the answers, which this package has aliases for
//	eviction  may this pod go?
//	snapshot  the input as nodes and pods, and the rules that keep a pod off a node
//	trial     a snapshot with changes that can be undone
//	newnodes  what a new node may be
//	pack      where all pending pods go
//	diagnose  why a pod fits or has no place
//
// docs/development/architecture.md follows one pod through them.
//
// Pods are untrusted. Their sizes are limited, and so is their time if the caller asks for it; only then
// does a plan depend on the clock.
package simulate
