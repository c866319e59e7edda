// Package nodepool knows the names by which the manifests in demo/teams keep a team's pods in a pool of nodes.
package nodepool

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/protocol/kubescheduler"
)

const (
	// Label names the pool of a node, and the pool of a namespace's pods.
	Label = "apportion.dev/node-pool"
	// Borrowed is the priority class of the pods that may run in any pool.
	Borrowed = "borrowed"
	// classPrefix begins the priority classes that select a further pool.
	classPrefix = "pool-"
)

// OfClass returns the pool for the pods of a priority class, in a namespace whose label names the pool home.
// It is empty if they may run anywhere.
func OfClass(priorityClass, home string) string {
	if home == "" || priorityClass == Borrowed {
		return ""
	}
	if pool, isFurther := strings.CutPrefix(priorityClass, classPrefix); isFurther {
		return pool
	}
	return home
}

// Of returns the pool in which the policy keeps a pod, or nothing. Kueue's flavors may use the same label.
func Of(pod *corev1.Pod) string {
	if pod.Spec.PriorityClassName == Borrowed || kubescheduler.OfKueue(pod) {
		return ""
	}
	return pod.Spec.NodeSelector[Label]
}
