package update

import (
	"maps"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	scheduling "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

// Placement is the part of a pod template that chooses nodes, apart from their profile.
type Placement struct {
	spec     corev1.PodSpec
	required nodeaffinity.RequiredNodeAffinity
}

// PlacementOf returns the placement of a pod template.
func PlacementOf(pod *corev1.PodSpec) Placement {
	selector := maps.Clone(pod.NodeSelector)
	delete(selector, fleet.LabelProfile)
	return Placement{
		spec:     corev1.PodSpec{NodeSelector: selector, Affinity: pod.Affinity, Tolerations: pod.Tolerations},
		required: nodeaffinity.NewRequiredNodeAffinity(selector, pod.Affinity),
	}
}

// Includes reports whether a DaemonSet with this placement runs a pod on a node.
func (p Placement) Includes(node *corev1.Node) bool {
	// An affinity that cannot be parsed matches no node, and applying the DaemonSet says why.
	matches, err := p.required.Match(node)
	_, repelled := scheduling.FindMatchingUntoleratedTaint(klog.Background(), node.Spec.Taints, p.spec.Tolerations, func(t *corev1.Taint) bool {
		// Kubernetes' own taints mark transient states of a node.
		return t.Effect != corev1.TaintEffectPreferNoSchedule && !strings.HasPrefix(t.Key, "node.kubernetes.io/")
	}, true)
	return err == nil && matches && !repelled
}

// applyTo gives a pod template this placement. The template keeps its profile.
func (p Placement) applyTo(pod *corev1.PodSpec) {
	own, profile := p.spec.DeepCopy(), pod.NodeSelector[fleet.LabelProfile]
	pod.NodeSelector, pod.Affinity, pod.Tolerations = own.NodeSelector, own.Affinity, own.Tolerations
	if profile != "" {
		pod.NodeSelector = labels.Merge(pod.NodeSelector, labels.Set{fleet.LabelProfile: profile})
	}
}
