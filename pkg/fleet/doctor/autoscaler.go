package doctor

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/autoscaler"
)

// checkEmptyPools warns before an upgrade from 0.14.0, which published a pool on nodes without GPUs.
// Unlike the chart's hook, it also finds a cluster-autoscaler in a namespace of its own.
func (c *cluster) checkEmptyPools(ctx context.Context) (Findings, error) {
	// One node is enough, because all run the same release.
	first := slices.IndexFunc(c.gpuNodes, func(node fleet.GPUNode) bool { return autoscaler.HasNoGPUs(node) && c.runsPlugin(node.Name) })
	if first < 0 {
		return Findings{}, nil
	}
	node := c.gpuNodes[first].Name

	// Most clusters have no autoscaler, so a missing permission is not worth a warning.
	namespace, err := autoscaler.Find(ctx, c.Client.CoreV1(), autoscaler.AllNamespaces)
	if apierrors.IsForbidden(err) {
		return Findings{}, nil
	}
	if namespace == "" {
		return Findings{}, err
	}

	list, err := c.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: resourceapi.ResourceSliceSelectorNodeName + "=" + node})
	if err != nil || !slices.ContainsFunc(list.Items, func(s resourceapi.ResourceSlice) bool { return len(s.Spec.Devices)+len(s.Spec.SharedCounters) == 0 }) {
		return Findings{}, err
	}
	return Findings{Warnings: []string{"Nodes without GPUs, such as " + node + ", have the empty ResourceSlice of Apportion 0.14.0. " +
		"An upgrade removes it, which can halt the cluster-autoscaler in namespace " + namespace + ", so follow " + autoscaler.PoolSteps}}, nil
}

// runsPlugin is false for a node that the kubelet plugin has left, whose GPUNode can stay.
func (c *cluster) runsPlugin(node string) bool {
	return slices.ContainsFunc(c.plugins, func(pod corev1.Pod) bool { return pod.Spec.NodeName == node })
}
