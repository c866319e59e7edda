package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/preflight"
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

	policies, policiesErr := listNVIDIA[preflight.ClusterPolicy](ctx, api, "v1/clusterpolicies")
	clusters, clustersErr := listNVIDIA[struct{}](ctx, api, "v1alpha1/gpuclusters")
	// Under a GPUCluster, moved nodes keep needing the label.
	if err := errors.Join(policiesErr, clustersErr); err != nil || len(clusters) > 0 {
		return err
	}

	finished := slices.ContainsFunc(policies, func(p preflight.ClusterPolicy) bool {
		return p.Status.State != "ignored" && !ptr.Deref(p.Spec.DevicePlugin.Enabled, true)
	})
	for _, node := range nodes {
		returned := node.Labels[fleet.LabelMigrate] == "false" && node.Labels[fleet.LabelDevicePlugin] == "true"
		if finished || returned {
			w[node.Name] = append(w[node.Name], "GPU Operator: a label holds back this node's NVIDIA driver upgrade, and the migration no longer needs it; "+
				"unless you want that, run kubectl label node "+node.Name+" "+skipUpgrade+"-")
		}
	}
	return nil
}

// listNVIDIA returns no objects if the cluster lacks their kind.
func listNVIDIA[T any](ctx context.Context, api rest.Interface, path string) ([]T, error) {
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
