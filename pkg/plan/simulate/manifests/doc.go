// Package manifests reads Kubernetes objects that scheduling depends on from YAML and JSON files,
// as the API server would have them: with its defaults, in the newest version, and with the pods
// that workload controllers would make.
//
// It knows files and the API, and nothing of how pods are placed. Whether a given pod differs from a
// live one is for the planner's rules to say.
//
// # Faulty input
//
// YAML that kubectl silently ignores is ignored with a warning that names the line: the first of
// two identical keys, a key that a later merge (<<) also sets, or text after the end of a document.
// An unknown field is only a warning in an object with uid and resourceVersion.
//
// An object that appears twice is an error, except for equal copies of a Namespace, class, claim
// template, volume or volume claim. So is an invalid name, a negative amount or count, or a fraction
// of an extended resource. A request for an extended resource without an equal limit is an error in
// Kubernetes' own workloads, which the API server would reject. It is a warning for other pods,
// because a LimitRange or a controller may add the limit.
package manifests
