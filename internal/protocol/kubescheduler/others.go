package kubescheduler

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// OfVolcano says whether Volcano places a pod.
func OfVolcano(pod *corev1.Pod) bool { return strings.Contains(pod.Spec.SchedulerName, "volcano") }

// OfKAI says whether KAI does.
func OfKAI(pod *corev1.Pod) bool { return strings.Contains(pod.Spec.SchedulerName, "kai-scheduler") }

// Both have the libraries of Kubernetes 1.35, which can also allocate a GPU and its partition at once.
const gates = " with --feature-gates=DRAPartitionableDevices=true,DRAConsumableCapacity=true,DRADeviceTaints=true, " +
	"and the chart value partitions.enabled=false (docs/reference/schedulers.md)."

// What those schedulers need to place pods on our devices.
const (
	VolcanoNeeds = "Volcano needs claims, version 1.15 or newer" + gates
	KAINeeds     = "KAI needs version 0.18 or newer" + gates
)

// Needs returns that for a pod's scheduler; empty for any other.
func Needs(pod *corev1.Pod) string {
	switch {
	case OfVolcano(pod):
		return VolcanoNeeds
	case OfKAI(pod):
		return KAINeeds
	}
	return ""
}
