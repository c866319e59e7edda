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
// [Make] works in five steps:
//
//  1. Read the input once (cluster.go). Each node becomes a target. Each instance type becomes one
//     launch option for each of its offerings and topology domains, sorted by preference
//     (launchoptions.go).
//  2. Group the pending pods into classes of interchangeable pods (podclass.go). For each class, find
//     the options on which one pod fits alone, and estimate the fraction of each that it takes.
//  3. Place the pods one at a time (planner.go, search.go): on a node, else on a node claim that is
//     open already, else on a new one. A node claim starts with all options and loses those that
//     cannot hold its pods together (fit.go, commit.go). A placed pod is never moved.
//  4. Turn each node claim into its first remaining option, choose the labels that are still open
//     (settle.go), and explain the pods that are left (explain.go).
//  5. Repeat steps 3 and 4 with other strategies, and keep the best plan (make.go). The first is
//     first fit in kube-scheduler's order; another gives each node claim a budget (price.go).
//
// [Explain] stops after step 2, and tries one pod on every target.
package simulate
