package doctor

import (
	"context"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

const skipUpgrade = "nvidia.com/gpu-driver-upgrade.skip"

// AddSkippedUpgrades warns of nodes on which the migration guide's label still holds back a driver
// upgrade of the GPU Operator. It calls the API server only if an upgrade is held back.
func (w Warnings) AddSkippedUpgrades(ctx context.Context, api rest.Interface, nodes []corev1.Node) error {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(n corev1.Node) bool {
		return n.Labels[skipUpgrade] != "true" || n.Labels["nvidia.com/gpu-driver-upgrade-state"] != "upgrade-required"
	})
	if len(nodes) == 0 {
		return nil
	}

	finished, policiesErr := disablesDevicePlugin(ctx, api)
	inDRAMode, clustersErr := inDRAMode(ctx, api)
	// Under a GPUCluster, moved nodes keep needing the label.
	if err := errors.Join(policiesErr, clustersErr); err != nil || inDRAMode {
		return err
	}

	for _, node := range nodes {
		returned := node.Labels[fleet.LabelMigrate] == "false" && node.Labels[fleet.LabelDevicePlugin] == "true"
		if finished || returned {
			w[node.Name] = append(w[node.Name], "GPU Operator: a label holds back this node's NVIDIA driver upgrade, and the migration no longer needs it; "+
				"unless you want that, run kubectl label node "+node.Name+" "+skipUpgrade+"-")
		}
	}
	return nil
}
