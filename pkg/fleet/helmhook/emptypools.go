package helmhook

import (
	"context"
	"fmt"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/autoscaler"
	"apportion.dev/apportion/pkg/util/display"
)

// refuseToHaltScaling fails while cluster-autoscaler runs and a node without GPUs has the empty pool of
// 0.14.0. The new kubelet plugin removes that pool. Until cluster-autoscaler restarts, it would then take
// all nodes of the group as not ready.
func (r Release) refuseToHaltScaling(ctx context.Context, drivers []string) error {
	namespace, err := autoscaler.Find(ctx, r.ConfigMaps, autoscaler.SystemNamespaces)
	if err != nil {
		return fmt.Errorf("look for cluster-autoscaler: %w", err)
	}
	if namespace == "" {
		return nil
	}

	var gpuNodes fleet.GPUNodeList
	if err := r.API.List(ctx, &gpuNodes); err != nil {
		return fmt.Errorf("list GPUNodes: %w", err)
	}
	gpuNodes.Items = slices.DeleteFunc(gpuNodes.Items, func(node fleet.GPUNode) bool { return !autoscaler.HasNoGPUs(node) })
	if len(gpuNodes.Items) == 0 {
		return nil
	}

	pools, err := r.nodesWithPools(ctx, drivers)
	if err != nil {
		return err
	}
	var nodes []string
	for _, node := range gpuNodes.Items {
		if pools.Has(node.Name) {
			nodes = append(nodes, node.Name)
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	return fmt.Errorf("the upgrade removes the empty ResourceSlices of nodes without GPUs (%s), which would halt the cluster-autoscaler in namespace %s; follow the steps in %s",
		display.Some(nodes, 5), namespace, autoscaler.PoolSteps)
}

// nodesWithPools reads only metadata, because the slices of a large cluster take gigabytes.
func (r Release) nodesWithPools(ctx context.Context, drivers []string) (sets.Set[string], error) {
	nodes := sets.New[string]()
	for _, driver := range drivers {
		var list metav1.PartialObjectMetadataList
		list.SetGroupVersionKind(resourceapi.SchemeGroupVersion.WithKind("ResourceSliceList"))
		if err := r.API.List(ctx, &list, client.MatchingFields{resourceapi.ResourceSliceSelectorDriver: driver}); err != nil {
			return nil, fmt.Errorf("list ResourceSlices: %w", err)
		}

		for _, slice := range list.Items {
			for _, owner := range slice.OwnerReferences {
				nodes.Insert(owner.Name)
			}
		}
	}
	return nodes, nil
}
