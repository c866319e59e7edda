package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"context"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/protocol/chartpod"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// checkUpdates warns of each node whose plugin of the newest template crashes while
// pods of an older one remain, or is overdue to replace the old pod.
// A new plugin that runs and is only slow gets a warning too, but has not halted the update.
// It goes by the pods, so it needs no operator.
func (c *cluster) checkUpdates(context.Context) (found Findings, _ error) {
	revision := func(pod *corev1.Pod) string { return pod.Labels[appsv1.DefaultDaemonSetUniqueLabelKey] }
	ofSet := map[types.UID][]*corev1.Pod{}
	for i := range c.plugins {
		if pod := &c.plugins[i]; pod.DeletionTimestamp == nil {
			set := metav1.GetControllerOfNoCopy(pod).UID
			ofSet[set] = append(ofSet[set], pod)
		}
	}
	for _, set := range slices.Sorted(maps.Keys(ofSet)) {
		newest := slices.MaxFunc(ofSet[set], func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
		outdatedNodes := map[string]bool{}
		for _, pod := range ofSet[set] {
			if revision(pod) != revision(newest) {
				outdatedNodes[intendedNode(pod)] = true
			}
		}

		for _, pod := range ofSet[set] {
			node := intendedNode(pod)
			var problem string
			switch {
			case len(outdatedNodes) == 0 || revision(pod) != revision(newest):
			case chartpod.Crashing(pod, c.Now):
				problem = fmt.Sprintf("the new plugin crashes; see %s logs --all-containers -n %s %s, and roll back or correct the change", c.kubectl(), pod.Namespace, pod.Name)
			case outdatedNodes[node] && isLate(pod, c.Now) && isStarting(pod):
				found.warnOfNode(node, fmt.Sprintf("%s: the update waits for the new plugin, which is not ready yet. If workloads use all CPUs of the node, the kubelet may fail to register the plugin; "+
					"with cgroup v1, set resources.requests.cpu to 50m in the chart's values. Otherwise, see %s logs -n %s %s", fleet.UpdatingPods, c.kubectl(), pod.Namespace, pod.Name))
			case outdatedNodes[node]:
				problem = whyOverdue(pod, c.Now, c.kubectl())
			}
			if problem != "" {
				found.Halted = true
				found.warnOfNode(node, fmt.Sprintf("%s: %s", fleet.UpdateHalted, problem))
			}
		}
	}
	return found, nil
}

const (
	// startTime allows for a slow pull of the image.
	startTime = 5 * time.Minute
	// replaceTime is twice the default minReadySeconds.
	replaceTime = 2 * time.Minute
)

func isLate(pod *corev1.Pod, now time.Time) bool {
	return !podstatus.Ready(pod) && now.Sub(pod.CreationTimestamp.Time) > startTime+chartpod.Trial(&pod.Spec)
}

// isStarting is true if a container of the pod runs. It is false for a pod without a node or an image.
func isStarting(pod *corev1.Pod) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(statuses, func(c corev1.ContainerStatus) bool { return c.State.Running != nil })
}

// whyOverdue explains why a new plugin still runs beside the old one. It is empty while that is normal.
func whyOverdue(pod *corev1.Pod, now time.Time, kubectl string) string {
	if isLate(pod, now) {
		return fmt.Sprintf("the new plugin has not become ready; see %s describe pod -n %s %s", kubectl, pod.Namespace, pod.Name)
	}

	for _, c := range pod.Status.Conditions {
		if c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue && now.Sub(c.LastTransitionTime.Time) > replaceTime {
			return fmt.Sprintf("the new plugin is ready, but Kubernetes has not deleted the old pod; if minReadySeconds has passed, resume the update with "+
				"%s annotate daemonset -n %s %s --overwrite apportion.dev/resumed=%d", kubectl, pod.Namespace, metav1.GetControllerOfNoCopy(pod).Name, now.Unix())
		}
	}
	return ""
}

// intendedNode also knows the node of a DaemonSet's pod that is not scheduled: its affinity names the node.
func intendedNode(pod *corev1.Pod) string {
	if a := pod.Spec.Affinity; a != nil && a.NodeAffinity != nil && a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		for _, term := range a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms {
			if len(term.MatchFields) == 1 && len(term.MatchFields[0].Values) == 1 {
				return term.MatchFields[0].Values[0]
			}
		}
	}
	return pod.Spec.NodeName
}
