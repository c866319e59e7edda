// Package chartpod finds Apportion's program in the pods of the chart's DaemonSets, and reads from pods
// and Nodes whether it runs. It is pure.
package chartpod

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Program returns the container of the kubelet plugin or the exporter, which an injected sidecar may
// precede. In any other pod, it returns the first container.
func Program(pod *corev1.PodSpec) *corev1.Container {
	i := slices.IndexFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == "plugin" || c.Name == "exporter" })
	return &pod.Containers[max(i, 0)]
}

// ReadsAsNode reports whether a pod of the kubelet plugin works without the right to read all pods.
func ReadsAsNode(pod metav1.ObjectMeta) bool {
	return metav1.HasAnnotation(pod, "apportion.dev/reads-as-node")
}
