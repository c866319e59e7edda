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
//
// # Order of pods
//
// Pods are taken by priority, the highest first, then by age, then by namespace and name. Each goes to the
// first node that exists, else to the first node claim that can still become something on which all its
// pods fit, else to a new node claim. That is first fit.
//
// Further plans are computed where they can help. The best one leaves the fewest pods unplaced, priority by
// priority from the highest; then it has the fewest nodes of unknown price, then the lowest price, then the
// fewest nodes.
//
// Prices differ: New nodes go to the costliest pods of each priority first. Each node claim is opened at
// the price of the type that holds the most remaining pods for the money.
//
// A reservation or a pool's limit is used up, or a pod that fits on a new node has no place: New nodes go
// to the pods with the fewest choices first. Such a pod goes before one of higher priority only if that one
// is placed all the same.
//
// A pod did not get an existing node that suits it: Pods fill those nodes first that others depend on
// least. With predict their order stays kube-scheduler's, so an earlier pod still takes the only node that
// a later one could use. With best-fit it leaves that node.
//
// Prices differ, last: The pods of a few node claims at a time get the cheapest nodes that hold them, in
// the same zones. This splits large nodes that spread or anti-affinity left half used. With up to 200
// pending pods, single pods are also moved to other zones.
//
// best-fit compares 20,000 places, and one more for each pod. While these are used up, it only tries nodes
// that are fuller than the best so far. Of nodes with the same devices and load, it always tries only the
// first that fits.
//
// # The lower bound
//
// The lower bound is zero if the plan puts pods on nodes that exist. Otherwise it is worked out group by group:
// pods that have an instance type in common, directly or through other pods, form a group. No node can have
// pods of two groups, so the bounds of groups add up. Within a group, each pod takes at least some part of
// a node, for each resource and each kind of device: the smallest such part over the instance types on
// which it fits and the devices that its selectors allow. These parts are summed up and rounded up to whole
// nodes; the scarcest kind decides. Counters that differ only in their number, such as those of a GPU's
// memory slices, count together. A share counts as the fraction of its device's memory that it takes.
// Requests that a device outside the node could satisfy are not counted. So the bound can be too low, but
// never too high. The bound on price is the same sum, with each part at the lowest price that is known for
// it.
//
// # Claims and DaemonSets
//
// If an allocated claim is not in use, and its pod fits on no node that can reach the devices, the
// claim gets other devices. kube-scheduler does the same.
//
// A DaemonSet's pod is placed before all others. That pod consumes its requests, host ports,
// volumes and devices, whether it asks for those with claims or extended resources. A claim with
// admin access consumes no device. The pod counts for the topology spread constraints, affinity and
// anti-affinity of other pods, and its own anti-affinity applies too. The pod has the tolerations
// that the DaemonSet controller adds.
//
// If a DaemonSet selects a label of new nodes, its pod is counted where the label matches or cannot
// be predicted. If the label has several possible values, each is planned separately, and the label
// becomes required if the other pods fit only with some. With a custom label that no instance type
// lists, the pod runs only on nodes that get the label because another pod requires it.
//
// If a DaemonSet requests more of a resource than a new node has, that instance type is not used
// for pods that request the same resource. If its claims cannot be allocated on a new node, its pod
// stays Pending and consumes nothing. An existing node that does not run the pod yet gets it if
// there is room.
package simulate
