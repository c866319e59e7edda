// Package kubescheduler says which scheduler names are profiles of kube-scheduler, what other schedulers
// need for claims, and which pods are scheduled in groups.
package kubescheduler

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

// Annotation of a DeviceClass has further names, with commas between them. Only administrators write
// classes and every program reads them, so no two programs can be told different names.
const Annotation = "apportion.dev/scheduler-names"

// known are kube-scheduler's in every cluster. GKE gives all pods the last with one of its profiles
// for autoscaling.
var known = []string{"", corev1.DefaultSchedulerName, "gke.io/optimize-utilization-scheduler"}

// Names are those that a cluster has in addition to the known ones.
type Names []string

// Of returns the names that some classes list.
func Of(classes ...*resourceapi.DeviceClass) (names Names) {
	for _, class := range classes {
		names = append(names, strings.Fields(strings.ReplaceAll(class.Annotations[Annotation], ",", " "))...)
	}
	return names
}

// Schedules says whether kube-scheduler places a pod.
func (n Names) Schedules(pod *corev1.Pod) bool {
	return slices.Contains(known, pod.Spec.SchedulerName) || slices.Contains(n, pod.Spec.SchedulerName)
}
