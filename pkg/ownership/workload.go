package ownership

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/util/workload"
)

// WorkloadOf is what created a pod, as far as the pod itself says: its controller, or the
// Deployment of its ReplicaSet. It is nil for a pod without a controller, and the Job for a pod
// of a CronJob, which only the Job knows.
func WorkloadOf(pod *corev1.Pod) *Workload {
	controller := metav1.GetControllerOfNoCopy(pod)
	if controller == nil {
		return nil
	}
	w := &Workload{APIVersion: controller.APIVersion, Kind: controller.Kind, Name: controller.Name}
	if name := workload.DeploymentOf(pod); name != "" {
		w.Kind = "Deployment"
		w.Name = name
	}
	return w
}
