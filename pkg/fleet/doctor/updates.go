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

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/fleet/internal/daemon"
)

// AddHaltedUpdates adds a warning for each node whose plugin of the newest template crashes while
// pods of an older one remain, and says whether there is one. It goes by the pods, so it needs no
// operator. pods are those that [PluginSelector] selects.
func (w Warnings) AddHaltedUpdates(pods []corev1.Pod, now time.Time) (halted bool) {
	revision := func(pod *corev1.Pod) string { return pod.Labels[appsv1.DefaultDaemonSetUniqueLabelKey] }
	ofSet := map[types.UID][]*corev1.Pod{}
	for i := range pods {
		if pod := &pods[i]; isPlugin(pod) && pod.DeletionTimestamp == nil {
			set := metav1.GetControllerOfNoCopy(pod).UID
			ofSet[set] = append(ofSet[set], pod)
		}
	}
	for _, set := range slices.Sorted(maps.Keys(ofSet)) {
		newest := slices.MaxFunc(ofSet[set], func(a, b *corev1.Pod) int { return a.CreationTimestamp.Compare(b.CreationTimestamp.Time) })
		updated := slices.DeleteFunc(slices.Clone(ofSet[set]), func(pod *corev1.Pod) bool { return revision(pod) != revision(newest) })
		for _, pod := range updated {
			if len(updated) < len(ofSet[set]) && daemon.Crashing(pod, now) {
				halted = true
				w[pod.Spec.NodeName] = append(w[pod.Spec.NodeName], fmt.Sprintf(
					"%s: the new plugin crashes; see kubectl logs --all-containers -n %s %s, and roll back or correct the change", fleet.UpdateHalted, pod.Namespace, pod.Name))
			}
		}
	}
	return halted
}
