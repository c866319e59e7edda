package preflight

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/protocol/packing"
)

// placement finds the nodes on which pods would land on other GPUs than an administrator expects.
func (c *cluster) placement() []Finding {
	piled := refs("Node", c.moving, func(node *corev1.Node) bool {
		return slices.ContainsFunc(advertised(node), func(resource corev1.ResourceName) bool {
			devices := c.devices(node, resource)
			return devices > 1 && devices < allocatable(node, resource)
		})
	})
	// The chart allows neither requests.spread nor packing beside the fill order.
	order := c.fillOrder()
	spread := "After the migration, set requests.counts and requests.spread. Until then, start such pods one after the other."
	if len(order) > 0 {
		spread = "Start such pods one after the other."
	}
	findings := found(Note, piled, "Pods that request GPU replicas and are created at the same time fill one GPU before the next, whereas the device plugin spreads them. Pods that start one after the other are spread.",
		spread+" See docs/guides/replicas.md.")

	split := refs("Pod", c.affectedPods(), func(pod *corev1.Pod) bool {
		count := largestRequests(pod)[gpuResource]
		node := c.nodes[pod.Spec.NodeName]
		return count.Value() > 1 && (node == nil || count.Value() < c.devices(node, gpuResource))
	})
	findings = append(findings, found(Warning, split, "These pods take several GPUs of a node. The device plugin chooses those that NVLink connects, on one NUMA node; kube-scheduler takes the first that are free.",
		"After you migrate the nodes, let the webhook convert the pods' nvidia.com/gpu requests to claims (docs/guides/counts.md), or use a claim with a constraint on nvlinkDomain.")...)

	// The fill order keeps GPUs free, as packing does.
	if len(order) > 0 {
		return append(findings, order...)
	}

	// Packing chooses among nodes, and pays where pods take parts of GPUs, as those of MIG's resources do.
	partitioned := refs("Node", c.moving, func(node *corev1.Node) bool {
		return slices.ContainsFunc(advertised(node), func(resource corev1.ResourceName) bool {
			return resource != gpuResource && resource != devicemodel.ResourceSharedGPU
		})
	})
	if len(partitioned) < 2 {
		return findings
	}
	return append(findings, found(Note, partitioned, "kube-scheduler spreads pods with claims for shares or partitions over nodes, so few GPUs stay free.",
		"When pods begin to use such claims, set packing.enabled=true and partitions.wholeGPUsFirst=true. See docs/guides/packing.md.")...)
}

// fillOrder finds the pods with several GPUs on nodes that no autoscaler replaces.
func (c *cluster) fillOrder() []Finding {
	stays := func(node *corev1.Node) bool {
		return isMoving(node) && node.Labels["karpenter.sh/nodepool"] == "" && node.Labels[packing.FillOrderLabel] == ""
	}
	if c.hasAutoscaler() || len(refs("Node", c.moving, stays)) < 2 {
		return nil
	}

	large := refs("Pod", c.affectedPods(), func(pod *corev1.Pod) bool {
		count := largestRequests(pod)[gpuResource]
		return count.Value() > 1 && stays(c.nodes[pod.Spec.NodeName])
	})

	values := "fillOrder.enabled=true"
	if len(refs("Node", c.gpuNodes, repelsOtherPods)) == len(c.gpuNodes) {
		values += " and, because all GPU nodes are tainted, fillOrder.pods=gpu"
	}
	return found(Note, large, "These pods need several GPUs on one node. kube-scheduler spreads small pods over all nodes, so such pods can wait while many GPUs are free.",
		"To keep whole nodes free after the migration, set "+values+". The fill order cannot be combined with packing or requests.spread. See docs/guides/packing.md.")
}

// repelsOtherPods reports whether a taint keeps pods without GPUs off a node. The taints of a cordon
// and of node conditions do not last.
func repelsOtherPods(node *corev1.Node) bool {
	return slices.ContainsFunc(node.Spec.Taints, func(taint corev1.Taint) bool {
		return taint.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(taint.Key, "node.kubernetes.io/")
	})
}
