// Package migmanager has the rules by which the kubelet plugin and the operator keep NVIDIA's MIG Manager
// off a node. Whenever it starts, it applies its own layout, which destroys the partitions of claims.
package migmanager

const (
	// Label is the Node label that runs the MIG Manager if it is "true". The GPU Operator sets that
	// value where the label is missing, and respects any other.
	Label = "nvidia.com/gpu.deploy.mig-manager"
	// OffForClaims is the kubelet plugin's value for Label. Unlike "false", it cannot be an
	// administrator's, so the operator may undo it.
	OffForClaims = "off-for-claims"
)

// IsNeeded reports whether the MIG Manager has work on a node with these labels. Stopped halfway, it
// would leave its clients paused. A new node gets its first layout, because only the MIG Manager can put
// an A100 into MIG mode.
func IsNeeded(labels map[string]string) bool {
	switch labels["nvidia.com/mig.config.state"] {
	case "pending", "rebooting":
		return true
	case "":
		layout := labels["nvidia.com/mig.config"]
		return layout != "" && layout != "all-disabled"
	}
	return false
}
