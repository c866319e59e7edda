package kubescheduler

import (
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// OfVolcano says whether Volcano places a pod.
func OfVolcano(pod *corev1.Pod) bool { return strings.Contains(pod.Spec.SchedulerName, "volcano") }

// OfKAI says whether KAI does.
func OfKAI(pod *corev1.Pod) bool { return strings.Contains(pod.Spec.SchedulerName, "kai-scheduler") }

// Both are built with Kubernetes libraries that can allocate a GPU and its partition at once.
const withoutPartitions = "the chart value partitions.enabled=false (docs/reference/schedulers.md)."

const gates = "--feature-gates=DRAPartitionableDevices=true,DRAConsumableCapacity=true"

// Volcano adds up a Job's requests from its pod template, which the webhook never sees, and counts a
// pending pod without any requests as ready.
const volcanoJobs = " In a Volcano Job, list GPU resources only under limits, or the Job is never enqueued." +
	" Give each pod a CPU or memory request, or part of a gang can start." +
	" A Queue's capability for nvidia.com/gpu does not limit converted pods."

// What those schedulers need to place pods on our devices.
const (
	VolcanoNeeds = "Volcano needs claims or converted requests, version 1.15 with " + gates + ", and " + withoutPartitions +
		" Do not enable DRADeviceTaints in Volcano 1.15 unless the cluster serves resource.k8s.io/v1alpha3, or Volcano schedules no pod at all." +
		" Without that gate, Volcano also allocates fenced and unhealthy GPUs." + volcanoJobs
	KAINeeds = "KAI needs version 0.18 or newer with " + gates + ",DRADeviceTaints=true, and " + withoutPartitions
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
