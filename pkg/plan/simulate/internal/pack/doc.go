// Package pack places all pending pods: on nodes, and on node claims that become instance types.
//
// [Cluster.Best] and [Planner.Finish] work in five steps:
//
//  1. For each class of interchangeable pods, find the options on which one pod fits alone, and estimate
//     the fraction of each that it takes (podclass.go). Keep those of one cloud, and last resorts only
//     if nothing else is left (clouds.go).
//  2. Make a draft: place the pods one at a time (draft.go, planner.go, search.go), on a node, else on
//     a node claim that is open already, else on a new one. A node claim starts with all options and
//     loses those that cannot hold its pods together (fit.go, commit.go). Within a draft, a placed
//     pod is never moved.
//  3. Make more drafts where they can help, and keep the best (compare.go). The first is first fit in
//     kube-scheduler's order. If prices differ, one gives each node claim a budget (price.go). If
//     something ran short, others serve the pods with the fewest places first (scarce.go).
//  4. If prices differ, look for cheaper nodes for the pods of a few node claims at a time, and make
//     a draft that uses them (repack.go).
//  5. Turn each node claim of the best draft into its first remaining option, and choose the labels that
//     are still open (finish.go, settle.go).
//
// The number of drafts is bounded, and the searches that need many are for small inputs only.
//
// A search passes over the targets that are known to refuse a pod (index.go): by its class, by its
// family of classes, by the room that was left (room.go), by labels, and by rules between pods. With
// best fit it tries one of the targets that are alike (signature.go).
package pack
