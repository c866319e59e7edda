package nodelabels

import (
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Labels that others refer to.
const (
	// Present is "true" on every node with a GPU.
	Present = "nvidia.com/gpu.present"
	// Product is the name of the GPUs, or of the partitions that stand in for them.
	Product = "nvidia.com/gpu.product"
	// Clique names the NVLink domain that reaches beyond the node.
	Clique = "nvidia.com/gpu.clique"
)

// Planned returns the labels that a node will have, given the facts that are known before it runs.
// It leaves out those that only the machine can tell, for which [Of] writes "unknown".
func Planned(node inventory.Node, model *devicemodel.Model, o Options) map[string]string {
	labels := Of(node, model, nil, o)
	delete(labels, "nvidia.com/gpu.machine")
	delete(labels, "nvidia.com/gpu.mode")
	return labels
}

// FollowsGPUs says whether a label depends only on a node's GPUs and its policy, so that the node
// will lack it if [Planned] does not return it.
func FollowsGPUs(key string) bool { return key == Products || FollowsPolicy(key) }
