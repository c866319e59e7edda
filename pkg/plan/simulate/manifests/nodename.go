package manifests

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/util/display"
	"apportion.dev/apportion/pkg/util/podstatus"
)

// checkNodeNames has each given pod with a nodeName planned for that node, unless it is a live pod, or a Pod
// that describes the load on a Node of the files. It returns the pods without those whose node does not exist:
// one that was never created is not planned, and one from a dump runs on a node that the dump lacks.
func (o *Objects) checkNodeNames(in *simulate.Input, clusterNodes []*corev1.Node, live sets.Set[*corev1.Pod]) (counted []*corev1.Pod) {
	ofCluster := map[string]bool{}
	for _, node := range o.Nodes {
		ofCluster[node.Name] = false
	}
	for _, node := range clusterNodes {
		ofCluster[node.Name] = true
	}

	wantsDevices := in.WantsDevices()
	var uncounted, unallocated []string
	for _, pod := range o.Pods {
		inCluster, exists := ofCluster[pod.Spec.NodeName]
		switch {
		case pod.Spec.NodeName == "" || !isActive(pod) || live.Has(pod): // It stays as it is.
		case !exists && (pod.Status.Phase == corev1.PodRunning || len(pod.Status.Conditions) > 0):
			uncounted = append(uncounted, pod.Namespace+"/"+pod.Name)
			continue
		case !exists:
			o.Unplanned = append(o.Unplanned, Unplanned{
				Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name,
				Reason: fmt.Sprintf("its nodeName is %.253s, and there is no such node: remove nodeName, or add the Node", pod.Spec.NodeName),
			})
			continue
		case inCluster || o.made.Has(pod):
			pin(pod)
			if wantsDevices(pod) {
				unallocated = append(unallocated, pod.Namespace+"/"+pod.Name)
			}
		}
		counted = append(counted, pod)
	}

	if len(uncounted) > 0 {
		o.note("Not counted, as there are no Node objects for their nodes: pods " + display.Some(uncounted, 3))
	}
	if len(unallocated) > 0 {
		o.note("Only the scheduler allocates claims, so replace nodeName with a nodeSelector before you create pods " + display.Some(unallocated, 3))
	}
	return counted
}

func isActive(pod *corev1.Pod) bool { return pod.DeletionTimestamp == nil && !podstatus.Ended(pod) }

// pin turns a pod with a nodeName into a pending one that only this node can take. Such a pod bypasses the
// scheduler, and the kubelet ignores NoSchedule taints and the rules between pods.
func pin(pod *corev1.Pod) {
	spec := pod.Spec.DeepCopy()
	required := &corev1.NodeSelector{NodeSelectorTerms: make([]corev1.NodeSelectorTerm, 1)}
	if a := spec.Affinity; a != nil && a.NodeAffinity != nil && a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil {
		required = a.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	}
	byName := corev1.NodeSelectorRequirement{Key: metav1.ObjectNameField, Operator: corev1.NodeSelectorOpIn, Values: []string{spec.NodeName}}
	for i := range required.NodeSelectorTerms {
		term := &required.NodeSelectorTerms[i]
		term.MatchFields = append(term.MatchFields, byName)
	}

	spec.NodeName = ""
	spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: required}}
	spec.TopologySpreadConstraints = nil
	spec.Tolerations = slices.Concat(spec.Tolerations, []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule}})
	pod.Spec = *spec
	pod.Status = corev1.PodStatus{Phase: corev1.PodPending}
}
