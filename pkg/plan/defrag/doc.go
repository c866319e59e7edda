// Package defrag plans moves of running pods that free whole GPUs or large partitions.
//
// It is a pure function of its input. Whether a pod may be moved and where its replacement fits is
// for package simulate to say; this package chooses among such moves. It knows no cluster.
//
// # What a move is
//
// A pod is evicted, and its controller replaces it. kube-scheduler gives the replacement the first
// devices that fit, so a move can only choose the GPUs that stay open to it ([Steer]), and not a
// partition's placement. A replacement never gets less than the pod had: it has the same kind of device,
// the same alternative of each request, and at least as much memory.
//
// # Algorithm
//
// One search (search.go) finds a sequence of at most so many moves that clears given parts of GPUs.
// [Make] uses it in three ways:
//
//  1. It empties one GPU after another, those with the fewest pods first (whole.go). Then it allows
//     up to three more moves for each, which make room elsewhere, and tries to empty several GPUs into
//     a free one.
//  2. It starts again with all those GPUs at once, and in a small cluster with every set of GPUs, in
//     case that frees more or takes fewer moves (improve.go).
//  3. It clears halves of the GPUs that remain partitioned (partitions.go).
//
// The effort is limited, and counted without a clock, so that equal input gives equal plans.
package defrag
