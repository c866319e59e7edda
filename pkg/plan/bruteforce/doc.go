// Package bruteforce compares the search for room, and defragmentation, with trying everything. It has
// tests only.
//
// Devices are judged by kube-scheduler's allocator, on the slices that a node would publish (package
// plantest). The rest of kube-scheduler's rules is a small model of its own (world_test.go). No expected
// value comes from the planner.
package bruteforce
