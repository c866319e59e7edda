package doctor

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/util/display"
)

// checkEmptyPools warns of nodes whose CPU and memory cluster-autoscaler ignores, because they have a
// ResourceSlice. A kubelet plugin that runs on a node without GPUs always publishes one.
func (c *cluster) checkEmptyPools(ctx context.Context) (Findings, error) {
	// The GPUNode of a node that the kubelet plugin has left can stay.
	runsPlugin := map[string]bool{}
	for _, pod := range c.plugins {
		runsPlugin[pod.Spec.NodeName] = true
	}

	var nodes []string
	for _, node := range c.gpuNodes {
		if node.Status.BlockedBy == string(fleet.NoGPUs) && runsPlugin[node.Name] {
			nodes = append(nodes, node.Name)
		}
	}
	if len(nodes) == 0 {
		return Findings{}, nil
	}

	// Most clusters have no autoscaler, so a missing permission is not worth a warning.
	_, err := c.Client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(ctx, "cluster-autoscaler-status", metav1.GetOptions{})
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return Findings{}, nil
	}
	if err != nil {
		return Findings{}, err
	}

	return Findings{Warnings: []string{"cluster-autoscaler counts these nodes without GPUs as unused, because they have Apportion's empty ResourceSlice: " + display.Some(nodes, 10) +
		". It drains them whenever their pods fit elsewhere. Changing the nodeSelector while cluster-autoscaler runs can halt it, " +
		"so follow docs/guides/cluster-autoscaler.md#keep-apportion-off-nodes-without-gpus"}}, nil
}
