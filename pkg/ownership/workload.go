package ownership

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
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
	kind := schema.FromAPIVersionAndKind(controller.APIVersion, controller.Kind).GroupKind()
	if kind == (schema.GroupKind{Group: appsv1.GroupName, Kind: "ReplicaSet"}) {
		if name, ok := deploymentOf(controller.Name, pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); ok {
			w.Kind, w.Name = "Deployment", name
		}
	}
	return w
}

// deploymentOf derives a Deployment's name from its ReplicaSet's, which is the Deployment's
// name plus the hash that pods have as a label.
func deploymentOf(replicaSet, hash string) (string, bool) {
	if hash == "" || len(replicaSet) >= validation.DNS1123SubdomainMaxLength {
		// The controller cuts a name that gets too long.
		return "", false
	}
	name, ok := strings.CutSuffix(replicaSet, "-"+hash)
	return name, ok && name != ""
}
