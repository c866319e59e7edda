package update

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/protocol/chartpod"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// RolledOut says whether a DaemonSet's pods are up to date, and have started. A large fleet nearly
// always has a bad node, so it does not wait for nodes that are down, nor for pods that crash while
// others of the same template are available.
func RolledOut(set *appsv1.DaemonSet, pods []corev1.Pod, nodes []corev1.Node, now time.Time) bool {
	up, down, crashing := sets.New[string](), sets.New[string](), sets.New[string]()
	for i := range nodes {
		if podstatus.NodeReady(&nodes[i]) {
			up.Insert(nodes[i].Name)
		}
	}
	for i := range pods {
		switch pod := &pods[i]; {
		case !metav1.IsControlledBy(pod, set) || pod.Spec.NodeName == "":
		case !up.Has(pod.Spec.NodeName):
			down.Insert(pod.Spec.NodeName)
		case pod.DeletionTimestamp == nil && chartpod.Crashing(pod, now):
			// The containers of a pod that is being replaced exit too.
			crashing.Insert(pod.Spec.NodeName)
		}
	}
	// The controller counts nodes, each by its oldest pod.
	status := set.Status
	wanted := int(status.DesiredNumberScheduled) - down.Len()
	return status.ObservedGeneration >= set.Generation && int(status.UpdatedNumberScheduled) >= wanted &&
		int(status.NumberAvailable) >= max(wanted-crashing.Len(), min(wanted, 1))
}
