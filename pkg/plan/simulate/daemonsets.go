package simulate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// daemonRequests is what DaemonSets will take on a node, besides their pods already running there.
func (c *cluster) daemonRequests(node *corev1.Node, running []*topology.Pod) corev1.ResourceList {
	var sum corev1.ResourceList
	for _, set := range c.in.DaemonSets {
		pod := &corev1.Pod{Spec: set.Spec.Template.Spec}
		matches, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node)
		runs := slices.ContainsFunc(running, func(p *topology.Pod) bool { return metav1.IsControlledBy(p, set) })
		if err == nil && matches && !runs && topology.Untolerated(pod, node.Spec.Taints) == nil {
			pod = pod.DeepCopy()
			DefaultRequests(pod)
			sum = noderesources.Plus(sum, noderesources.RequestsOf(pod))
		}
	}
	return sum
}
