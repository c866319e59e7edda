package doctor

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"context"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/preflight"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// validatorSelector is the label selector of the validator pods of NVIDIA's GPU Operator.
const validatorSelector = "app=nvidia-operator-validator"

// checkMigratedNodes warns of what other components get wrong about nodes that have left the device plugin.
func (c *cluster) checkMigratedNodes(ctx context.Context) (Findings, error) {
	if !needsValidators(c.nodes) {
		return Findings{NodeWarnings: migratedNodeWarnings(c.gpuNodes, c.nodes, nil, c.kubectl())}, nil
	}

	// A list that fails is empty, so the other components are still checked.
	validators, err := c.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: validatorSelector, FieldSelector: c.selectNode("spec.nodeName")})
	return Findings{NodeWarnings: migratedNodeWarnings(c.gpuNodes, c.nodes, validators.Items, c.kubectl())}, err
}

// needsValidators says whether the GPU Operator runs its validator on one of the nodes.
func needsValidators(nodes []corev1.Node) bool {
	return slices.ContainsFunc(nodes, func(n corev1.Node) bool { return n.Labels["nvidia.com/gpu.deploy.operator-validator"] == "true" })
}

// migratedNodeWarnings finds the warnings. validators are the pods that [validatorSelector] selects.
func migratedNodeWarnings(gpuNodes []fleet.GPUNode, nodes []corev1.Node, validators []corev1.Pod, kubectl string) Warnings {
	moved := map[string]bool{}
	busy := map[string]bool{}
	for _, n := range gpuNodes {
		moved[n.Name] = n.Status.Migration == fleet.MigrationMigrated || n.Status.Migration == fleet.MigrationDraining
		busy[n.Name] = n.Status.Usage != nil && n.Status.Usage.FreeGPUs < n.Status.HealthyGPUs
	}
	w := Warnings{}
	for i := range validators {
		pod := &validators[i]
		if owner := metav1.GetControllerOfNoCopy(pod); owner == nil || owner.Kind != "DaemonSet" || !moved[pod.Spec.NodeName] || podstatus.Ready(pod) {
			continue
		}
		advice := fmt.Sprintf("see %s describe pod -n %s %s", kubectl, pod.Namespace, pod.Name)
		if slices.ContainsFunc(pod.Spec.InitContainers, func(c corev1.Container) bool { return c.Name == "plugin-validation" }) {
			advice = "the validator waits for the device plugin, so set devicePlugin.enabled=false in the GPU Operator when no node needs the device plugin any more"
		}
		w[pod.Spec.NodeName] = append(w[pod.Spec.NodeName], fmt.Sprintf(
			"GPU Operator: its validator %s/%s is not ready, which fails a driver upgrade of the node; %s", pod.Namespace, pod.Name, advice))
	}
	for _, node := range nodes {
		if key := preflight.AutoscalerLabel(node.Labels); key != "" && moved[node.Name] {
			w[node.Name] = append(w[node.Name], "cluster-autoscaler: a node with the label "+key+
				" and no allocatable GPU counts as not ready, and stops the scaling of all node groups if its own group is not autoscaled; "+
				"if the cluster autoscales any node group, follow docs/guides/cluster-autoscaler.md#configure-the-node-groups")
		}
		if moved[node.Name] && !busy[node.Name] && karpenterWaits(node.Labels) {
			w[node.Name] = append(w[node.Name], "Karpenter: this node is not initialized, so it is not scaled down although its GPUs are free. "+
				"If that lasts, see the Events of its NodeClaim, and docs/reference/provisioner.md#pods-that-ask-for-nvidiacomgpu")
		}
	}
	return w
}

// karpenterWaits is true for a node of Karpenter's own that has registered and is not initialized.
func karpenterWaits(labels map[string]string) bool {
	return labels["karpenter.sh/registered"] == "true" && labels["karpenter.sh/initialized"] == "" && labels["apportion.dev/nodeclaim"] == ""
}
