package doctor

import (
	"context"
	"encoding/json"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"errors"

	corev1 "k8s.io/api/core/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/preflight"
)

// disablesDevicePlugin reports whether the ClusterPolicy that is in force disables the device plugin.
func disablesDevicePlugin(ctx context.Context, api rest.Interface) (bool, error) {
	policies, err := listOfGPUOperator[preflight.ClusterPolicy](ctx, api, "v1/clusterpolicies")
	return slices.ContainsFunc(policies, func(p preflight.ClusterPolicy) bool {
		return p.Status.State != "ignored" && !ptr.Deref(p.Spec.DevicePlugin.Enabled, true)
	}), err
}

// inDRAMode reports whether the cluster has a GPUCluster.
func inDRAMode(ctx context.Context, api rest.Interface) (bool, error) {
	clusters, err := listOfGPUOperator[struct{}](ctx, api, "v1alpha1/gpuclusters")
	return len(clusters) > 0, err
}

// listOfGPUOperator returns no objects if the cluster lacks their kind.
func listOfGPUOperator[T any](ctx context.Context, api rest.Interface, path string) ([]T, error) {
	var list struct{ Items []T }
	data, err := api.Get().AbsPath("/apis/nvidia.com", path).SetHeader("Accept", "application/json").Do(ctx).Raw()
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	return list.Items, err
}

const skipUpgrade = "nvidia.com/gpu-driver-upgrade.skip"

// checkSkippedUpgrades warns of nodes on which the migration guide's label still holds back a driver
// upgrade of the GPU Operator. It calls the API server only if an upgrade is held back.
func (c *cluster) checkSkippedUpgrades(ctx context.Context) (found Findings, _ error) {
	nodes := slices.DeleteFunc(slices.Clone(c.nodes), func(n corev1.Node) bool {
		return n.Labels[skipUpgrade] != "true" || n.Labels["nvidia.com/gpu-driver-upgrade-state"] != "upgrade-required"
	})
	if len(nodes) == 0 {
		return found, nil
	}

	api := c.Client.Discovery().RESTClient()
	finished, policiesErr := disablesDevicePlugin(ctx, api)
	hasGPUCluster, clustersErr := inDRAMode(ctx, api)
	// Under a GPUCluster, moved nodes keep needing the label.
	if err := errors.Join(policiesErr, clustersErr); err != nil || hasGPUCluster {
		return found, err
	}

	for _, node := range nodes {
		returned := node.Labels[fleet.LabelMigrate] == "false" && node.Labels[fleet.LabelDevicePlugin] == "true"
		if finished || returned {
			found.warnOfNode(node.Name, "GPU Operator: a label holds back this node's NVIDIA driver upgrade, and the migration no longer needs it; "+
				"unless you want that, run "+c.kubectl()+" label node "+node.Name+" "+skipUpgrade+"-")
		}
	}
	return found, nil
}
