package preflight

import (
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
)

// isMPSDaemon is true for the DaemonSet of the device plugin's MPS daemon.
func isMPSDaemon(set *appsv1.DaemonSet) bool { return strings.Contains(set.Name, "mps-control-daemon") }

// nvidiaMPS finds an MPS daemon that would stay, and the pods that would lose one that leaves.
func (c *cluster) nvidiaMPS() []Finding {
	var daemons []*appsv1.DaemonSet
	for i := range c.DaemonSets {
		if set := &c.DaemonSets[i]; isMPSDaemon(set) {
			daemons = append(daemons, set)
		}
	}
	label := ptr.Deref(c.chosenOffLabel(), c.suitableOffLabel())
	clients := refs("Pod", c.affectedPods(), func(pod *corev1.Pod) bool {
		node := c.nodes[pod.Spec.NodeName]
		return node != nil && slices.ContainsFunc(daemons, func(set *appsv1.DaemonSet) bool { return runsOn(set)(node) })
	})
	return append(
		found(MigrationBlocker, c.stayingOf(daemons, label),
			fmt.Sprintf("NVIDIA's MPS daemon would stay on a node with the label %s=%s, and keep its GPUs in the compute mode EXCLUSIVE_PROCESS.", label.Key, label.Value),
			fmt.Sprintf("Add {key: %s, operator: NotIn, values: [%q]} to each term of the DaemonSet's required node affinity.", label.Key, label.Value)),
		found(Warning, clients, "The GPU work of these pods stops when their node is migrated, because NVIDIA's MPS daemon is removed with the device plugin.",
			"Drain each such node before you migrate it. Apportion's operator waits until these pods are gone.")...)
}
