package operator

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/internal/util/podstatus"
)

// evictStuck evicts a pod that its node cannot start, if no work ends with it and a controller
// replaces it. A node can name only its own pods.
func (e *overrunEvictor) evictStuck(ctx context.Context, node string, stuck fleet.PodReference) error {
	var pod corev1.Pod
	if err := e.api.Get(ctx, types.NamespacedName{Namespace: stuck.Namespace, Name: stuck.Name}, &pod); err != nil {
		return err
	}
	runs := slices.ContainsFunc(slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses), func(c corev1.ContainerStatus) bool {
		return c.State.Running != nil
	})
	ended := podstatus.Ended(&pod)
	if pod.UID != stuck.UID || pod.Spec.NodeName != node || pod.DeletionTimestamp != nil || runs || ended || metav1.GetControllerOf(&pod) == nil {
		return nil
	}
	if err := e.evict(ctx, &pod); err != nil {
		return err
	}
	e.events.Eventf(&pod, nil, corev1.EventTypeWarning, string(fleet.StuckPodEvicted), "Evict", "Node %s cannot prepare the pod's GPU; its replacement gets another", node)
	return nil
}
