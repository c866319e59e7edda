package doctor

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/protocol/chartpod"
)

// readsAllPods is the annotation by which the chart says that it has kept a right that the cluster does not need.
const readsAllPods = "apportion.dev/plugin-reads-all-pods"

// checkPodAccess says when the kubelet plugins no longer need to read all pods.
func (c *cluster) checkPodAccess(ctx context.Context) (found Findings, _ error) {
	if _, err := c.installation(ctx); err != nil {
		return found, nil //nolint:nilerr // checkAdmission reports it.
	}

	isKept := slices.ContainsFunc(c.classes.items, func(class resourceapi.DeviceClass) bool {
		return class.Name == c.Driver && metav1.HasAnnotation(class.ObjectMeta, readsAllPods)
	})
	isNeeded := slices.ContainsFunc(c.plugins, func(pod corev1.Pod) bool { return !chartpod.ReadsAsNode(pod.ObjectMeta) })
	if isKept && knowsPlugins(c) && !isNeeded {
		found.Warnings = append(found.Warnings, "Each node can read the pods of all others, which no kubelet plugin needs any more. "+
			"Repeat your helm upgrade, or under Argo CD set the chart value pluginReadsAllPods to never. That restarts no pod.")
	}
	return found, nil
}
