package kubescheduler

import corev1 "k8s.io/api/core/v1"

// KueuePodSet is a label of the pods that Kueue has admitted.
const KueuePodSet = "kueue.x-k8s.io/podset"

// QueuedByKueue says whether Kueue admits a pod itself, and not as a part of its Job.
func QueuedByKueue(pod *corev1.Pod) bool {
	return pod.Labels["kueue.x-k8s.io/queue-name"] != "" || pod.Labels["kueue.x-k8s.io/managed"] != ""
}

// OfKueue says whether Kueue holds a pod, or has admitted it.
func OfKueue(pod *corev1.Pod) bool { return QueuedByKueue(pod) || pod.Labels[KueuePodSet] != "" }
