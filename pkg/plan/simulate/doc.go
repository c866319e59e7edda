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
// # Algorithm
//
// [Make] works in six steps:
//
//  1. Read the input once (cluster.go). Each node becomes a target. Each instance type becomes one
//     launch option for each of its offerings and topology domains, and for each value of a label
//     that decides which DaemonSets run, sorted by preference (launchoptions.go). The pods of
//     DaemonSets take their part of nodes and options before any other pod (daemonpods.go).
//  2. Group the pending pods into classes of interchangeable pods (podclass.go). For each class, find
//     the options on which one pod fits alone, and estimate the fraction of each that it takes. Keep
//     those of one cloud, and last resorts only if nothing else is left (clouds.go).
//  3. Make a draft: place the pods one at a time (draft.go, planner.go, search.go), on a node, else on
//     a node claim that is open already, else on a new one. A node claim starts with all options and
//     loses those that cannot hold its pods together (fit.go, commit.go). Within a draft, a placed
//     pod is never moved.
//  4. Make more drafts where they can help, and keep the best (make.go). The first is first fit in
//     kube-scheduler's order. If prices differ, one gives each node claim a budget (price.go). If
//     something ran short, others serve the pods with the fewest places first (scarce.go).
//  5. If prices differ, look for cheaper nodes for the pods of a few node claims at a time, and make
//     a draft that uses them (repack.go).
//  6. Turn each node claim of the best draft into its first remaining option, choose the labels that
//     are still open (settle.go), and explain the pods that are left (notplaced.go).
//
// The number of drafts is bounded, and the searches that need many are for small inputs only.
//
// [Explain] stops after step 2, and tries one pod on every target.
//
// # Files
//
//	API      input, plan, progress, unplanned, requests
//	step 1   cluster, pods, limits, rules, taintrules, stranded, starting, target; launchoptions with
//	         labels, typelabels and gpuwords; daemonsets, daemonpods
//	step 2   podclass, classmeasures, selectors, clouds
//	step 3   draft, planner, timelimit; search with index, room, likeness and bestfit; opening, fit,
//	         quota, commit
//	step 4   make, price, scarce
//	step 5   repack, repackgroup, repackmoves
//	step 6   drain, finish, settle, fallbacks, unused, bound; notplaced, explain, labelreasons, hints
//
// # Cost
//
// A search passes over the targets that are known to refuse a pod (index.go): by its class, by its
// family of classes, by the room that was left (room.go), by labels, and by rules between pods. With
// best fit it tries one of the targets that are alike (likeness.go).
//
// Pods are untrusted. Their sizes are limited (limits.go), and so is their time if the caller asks for
// it (timelimit.go); only then does a plan depend on the clock.
package simulate
