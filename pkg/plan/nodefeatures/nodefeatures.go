// Package nodefeatures says what a pod needs a node's kubelet to declare, as kube-scheduler's filter
// NodeDeclaredFeatures does.
package nodefeatures

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/nodedeclaredfeatures/features"
	"k8s.io/component-helpers/nodedeclaredfeatures/types"
)

// Of returns the names of the features, in a fixed order.
func Of(pod *corev1.Pod) (names []string) {
	info := &types.PodInfo{Spec: &pod.Spec}
	for _, feature := range features.AllFeatures {
		if feature.InferForScheduling(info) {
			names = append(names, feature.Name())
		}
	}
	return names
}
