// Package workloads predicts the pods that controllers make for objects such as Deployments, JobSets
// and RayClusters, and finds requests for GPUs in objects whose pods it cannot predict.
//
// The table in kinds.go has every kind. Its functions read an object into sets of pods, each a
// template with a count, as that kind's controller would once nothing holds it back. [Expand] takes
// away the pods that exist already, checks the counts, and only then makes pods.
//
// It imports no controller's module, and knows nothing of files or of how pods are placed.
package workloads
