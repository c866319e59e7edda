package bundle

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// The functions of this file copy the fields that they name and no others, so that a field which
// Kubernetes adds stays out until somebody has looked at it.

// metadata keeps only Apportion's own annotations: others may hold anything, and kubectl's holds
// a copy of the whole object.
func metadata(m metav1.ObjectMeta) metav1.ObjectMeta {
	kept := metav1.ObjectMeta{
		Name: m.Name, Namespace: m.Namespace, UID: m.UID, Generation: m.Generation, Labels: m.Labels,
		CreationTimestamp: m.CreationTimestamp, DeletionTimestamp: m.DeletionTimestamp,
	}
	for key, value := range m.Annotations {
		if domain, _, _ := strings.Cut(key, "/"); domain == "apportion.dev" || strings.HasSuffix(domain, ".apportion.dev") {
			metav1.SetMetaDataAnnotation(&kept, key, value)
		}
	}
	return kept
}

func redactNode(n corev1.Node) corev1.Node {
	return corev1.Node{
		ObjectMeta: metadata(n.ObjectMeta),
		Spec:       corev1.NodeSpec{Taints: n.Spec.Taints, Unschedulable: n.Spec.Unschedulable},
		Status:     corev1.NodeStatus{NodeInfo: n.Status.NodeInfo, Conditions: n.Status.Conditions, Allocatable: n.Status.Allocatable},
	}
}

func redactPod(p corev1.Pod) corev1.Pod {
	return corev1.Pod{
		ObjectMeta: metadata(p.ObjectMeta),
		Spec:       redactPodSpec(p.Spec),
		Status: corev1.PodStatus{
			Phase: p.Status.Phase, Reason: p.Status.Reason, Message: p.Status.Message, Conditions: p.Status.Conditions,
			InitContainerStatuses: p.Status.InitContainerStatuses, ContainerStatuses: p.Status.ContainerStatuses,
		},
	}
}

func redactDaemonSet(d appsv1.DaemonSet) appsv1.DaemonSet {
	return appsv1.DaemonSet{
		ObjectMeta: metadata(d.ObjectMeta),
		Spec:       appsv1.DaemonSetSpec{UpdateStrategy: d.Spec.UpdateStrategy, Template: corev1.PodTemplateSpec{Spec: redactPodSpec(d.Spec.Template.Spec)}},
		Status:     d.Status,
	}
}

func redactPodSpec(s corev1.PodSpec) corev1.PodSpec {
	return corev1.PodSpec{
		NodeName: s.NodeName, NodeSelector: s.NodeSelector, Tolerations: s.Tolerations, Affinity: s.Affinity,
		InitContainers: each(s.InitContainers, redactContainer), Containers: each(s.Containers, redactContainer),
	}
}

// redactContainer keeps the arguments only of Apportion's programs, which take no secrets by them.
// A container that something else injected may.
func redactContainer(c corev1.Container) corev1.Container {
	kept := corev1.Container{Name: c.Name, Image: c.Image, Resources: c.Resources}
	if isOurs(c) {
		kept.Command, kept.Args = c.Command, c.Args
	}
	return kept
}

func redactEvent(e corev1.Event) corev1.Event {
	e.ObjectMeta = metadata(e.ObjectMeta)
	return e
}

func each[T any](items []T, redact func(T) T) []T {
	var result []T
	for _, item := range items {
		result = append(result, redact(item))
	}
	return result
}
