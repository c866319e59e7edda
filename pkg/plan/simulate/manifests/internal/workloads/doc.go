// Package workloads predicts the pods that controllers make for objects such as Deployments, JobSets
// and RayClusters, and finds requests for GPUs in objects whose pods it cannot predict.
//
// The table in kinds.go has every kind. Its functions read an object into sets of pods, each a
// template with a count, as that kind's controller would once nothing holds it back. [Expand] takes
// away the pods that exist already, checks the counts, and only then makes pods.
//
// It imports no controller's module, and knows nothing of files or of how pods are placed.
//
// # The pods of each kind
//
// A Job has as many pods as its parallelism, and a LeaderWorkerSet has each group's leader and
// workers. KubeRay's kinds have the head, the workers, and a RayJob's submitter. Each worker group
// has replicas times numOfHosts pods, with replicas kept within the group's minimum and maximum.
// Kubeflow's and Volcano's jobs have the replicas of each role or task. A TrainJob is the JobSet of
// its runtime, with the job's nodes, resources and patches. An InferenceService has each
// component's minReplicas, merged with its serving runtime; with workerSpec, a head and workers. An
// LLMInferenceService has the replicas of the model and of its prefill, with their workers.
//
// Pods have the labels that controllers add, such as statefulset.kubernetes.io/pod-name and
// ray.io/group. Hashes, UIDs and random names are replaced by placeholders. The exclusive-topology
// annotations of JobSet and LeaderWorkerSet become affinities. A pod-level limit becomes a request
// as in the API server. In a dump of a cluster, each pod counts once, even if an intermediate
// owner, such as a Deployment's ReplicaSet, is missing.
package workloads
