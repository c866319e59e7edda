package snapshot

import (
	"cmp"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Daemon is a DaemonSet, with the pod that it has on each of its nodes.
type Daemon struct {
	*PodInfo
	// Set is the DaemonSet's name, and onlyOn the node that its template names, if any.
	Set    types.NamespacedName
	onlyOn string
	// terms are the pod's selectors: each of them needs one term that is met.
	terms [][]selectorTerm
}

// selectorTerm is the requirements of a term, which must all be met.
type selectorTerm []nodeRequirement

type nodeRequirement struct {
	// key is empty for a requirement on the node's name.
	key     string
	matcher *nodeaffinity.NodeSelector
}

// readDaemonSets reads the DaemonSets in the order in which their pods take devices.
func (s *Snapshot) readDaemonSets() {
	byName := func(a, b *appsv1.DaemonSet) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}
	for _, set := range Sorted(s.Input.DaemonSets, byName) {
		if set.DeletionTimestamp != nil {
			continue
		}
		d := &Daemon{PodInfo: s.ReadPod(daemonPod(set)), Set: podclaims.NameOf(set), onlyOn: set.Spec.Template.Spec.NodeName}
		d.Class = &Class{} // for its time limit
		if d.Problem != "" {
			s.Warnings = append(s.Warnings, fmt.Sprintf("Counted without devices: DaemonSet %s: %s", d.Set, d.Problem))
			d.Claims = nil
		}
		if d.Topology == nil {
			d.Topology = &topology.Pod{Pod: d.Pod}
		}
		for _, selector := range SelectorsOf(d.Pod) {
			d.terms = append(d.terms, validTerms(selector))
		}
		s.Daemons = append(s.Daemons, d)
	}
}

// daemonPod is a pod as the DaemonSet controller makes it, but for no node in particular.
func daemonPod(set *appsv1.DaemonSet) *corev1.Pod {
	template := set.Spec.Template.DeepCopy()
	pod := &corev1.Pod{Spec: template.Spec,
		Namespace: set.Namespace, Name: set.Name + "-daemon", UID: types.UID("daemon/" + podclaims.NameOf(set).String()), Labels: template.Labels,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: set.Name, UID: set.UID, Controller: new(true)}}}
	// Whoever sets a scheduling gate is expected to lift it.
	pod.Spec.NodeName, pod.Spec.SchedulingGates = "", nil
	DefaultRequests(pod)
	tolerate := func(effect corev1.TaintEffect, keys ...string) {
		for _, key := range keys {
			pod.Spec.Tolerations = append(pod.Spec.Tolerations, corev1.Toleration{Key: key, Operator: corev1.TolerationOpExists, Effect: effect})
		}
	}
	// The controller adds these (AddOrUpdateDaemonPodTolerations in Kubernetes).
	tolerate(corev1.TaintEffectNoExecute, corev1.TaintNodeNotReady, corev1.TaintNodeUnreachable)
	tolerate(corev1.TaintEffectNoSchedule, corev1.TaintNodeDiskPressure, corev1.TaintNodeMemoryPressure, corev1.TaintNodePIDPressure, corev1.TaintNodeUnschedulable)
	if pod.Spec.HostNetwork {
		tolerate(corev1.TaintEffectNoSchedule, corev1.TaintNodeNetworkUnavailable)
	}
	return pod
}

// validTerms parses a selector. Terms that are empty or not valid match no node, and are left out.
func validTerms(selector *corev1.NodeSelector) (terms []selectorTerm) {
	for _, spec := range selector.NodeSelectorTerms {
		var term selectorTerm
		add := func(key string, one corev1.NodeSelectorTerm) {
			if matcher, err := nodeaffinity.NewNodeSelector(&corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{one}}); err == nil {
				term = append(term, nodeRequirement{key, matcher})
			}
		}
		for i, r := range spec.MatchExpressions {
			add(r.Key, corev1.NodeSelectorTerm{MatchExpressions: spec.MatchExpressions[i : i+1]})
		}
		for i := range spec.MatchFields {
			add("", corev1.NodeSelectorTerm{MatchFields: spec.MatchFields[i : i+1]})
		}
		if len(term) > 0 && len(term) == len(spec.MatchExpressions)+len(spec.MatchFields) {
			terms = append(terms, term)
		}
	}
	return terms
}

// RunsOn says whether the DaemonSet gets a pod on a node. Requirements on labels that are unknown
// count as met, since a node that is too small costs more than one that is too large.
func (d *Daemon) RunsOn(node *corev1.Node, unknown map[string]bool) bool {
	if d.onlyOn != "" && d.onlyOn != node.Name {
		return false
	}
	met := func(term selectorTerm) bool {
		return !slices.ContainsFunc(term, func(r nodeRequirement) bool { return !unknown[r.key] && !r.matcher.Match(node) })
	}
	for _, terms := range d.terms {
		if !slices.ContainsFunc(terms, met) {
			return false
		}
	}
	return topology.Untolerated(d.Pod, node.Spec.Taints) == nil
}
