package doctor

import (
	"context"
	"encoding/json"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/fleet/preflight"
)

// disablesDevicePlugin reports whether the ClusterPolicy that is in force disables the device plugin.
func disablesDevicePlugin(ctx context.Context, api rest.Interface) (bool, error) {
	policies, err := list[preflight.ClusterPolicy](ctx, api, "v1/clusterpolicies")
	return slices.ContainsFunc(policies, func(p preflight.ClusterPolicy) bool {
		return p.Status.State != "ignored" && !ptr.Deref(p.Spec.DevicePlugin.Enabled, true)
	}), err
}

// inDRAMode reports whether the cluster has a GPUCluster.
func inDRAMode(ctx context.Context, api rest.Interface) (bool, error) {
	clusters, err := list[struct{}](ctx, api, "v1alpha1/gpuclusters")
	return len(clusters) > 0, err
}

// list returns no objects if the cluster lacks their kind.
func list[T any](ctx context.Context, api rest.Interface, path string) ([]T, error) {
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
