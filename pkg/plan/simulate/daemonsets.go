package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// daemon is a DaemonSet, with the pod that it has on each of its nodes.
type daemon struct {
	*podState
	// set is the DaemonSet's name, and onlyOn the node that its template names, if any.
	set    types.NamespacedName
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
func (c *cluster) readDaemonSets() {
	byName := func(a, b *appsv1.DaemonSet) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	}
	for _, set := range sorted(c.in.DaemonSets, byName) {
		if set.DeletionTimestamp != nil {
			continue
		}
		d := &daemon{podState: c.readPod(daemonPod(set)), set: podclaims.NameOf(set), onlyOn: set.Spec.Template.Spec.NodeName}
		d.class = &podClass{} // for its time limit
		if d.problem != "" {
			c.warnings = append(c.warnings, fmt.Sprintf("Counted without devices: DaemonSet %s: %s", d.set, d.problem))
			d.claims = nil
		}
		if d.topology == nil {
			d.topology = &topology.Pod{Pod: d.pod}
		}
		for _, selector := range selectorsOf(d.pod) {
			d.terms = append(d.terms, validTerms(selector))
		}
		c.daemons = append(c.daemons, d)
	}
}

// daemonPod is a pod as the DaemonSet controller makes it, but for no node in particular.
func daemonPod(set *appsv1.DaemonSet) *corev1.Pod {
	template := set.Spec.Template.DeepCopy()
	pod := &corev1.Pod{Spec: template.Spec, ObjectMeta: metav1.ObjectMeta{
		Namespace: set.Namespace, Name: set.Name + "-daemon", UID: types.UID("daemon/" + podclaims.NameOf(set).String()), Labels: template.Labels,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "DaemonSet", Name: set.Name, UID: set.UID, Controller: new(true)}},
	}}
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

// runsOn says whether the DaemonSet gets a pod on a node. Requirements on labels that are unknown
// count as met, since a node that is too small costs more than one that is too large.
func (d *daemon) runsOn(node *corev1.Node, unknown map[string]bool) bool {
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
	return topology.Untolerated(d.pod, node.Spec.Taints) == nil
}

// maxDaemonVariants limits the launch options that one offering in one topology domain is split
// into for the sake of DaemonSets.
const maxDaemonVariants = 32

// daemonKey is a label that DaemonSets select nodes by.
type daemonKey struct {
	key string
	// asked has a value for each case that selectors tell apart, if pods or devices select by the label too.
	asked []string
	// countless says that there are too many cases to list.
	countless bool
}

// daemonKeys returns the labels that DaemonSets select by, in order.
func (c *cluster) daemonKeys(selected selection) (keys []daemonKey) {
	requirements := map[string][]corev1.NodeSelectorRequirement{}
	for _, d := range c.daemons {
		for _, r := range requirementsOf(selectorsOf(d.pod)) {
			requirements[r.Key] = append(requirements[r.Key], r)
		}
	}
	if len(requirements) == 0 {
		return nil
	}
	const maxRequirements = 8 * maxDaemonVariants
	seen := map[string]bool{}
	c.eachRequirement(func(r corev1.NodeSelectorRequirement) {
		if known := requirements[r.Key]; known != nil && len(known) < maxRequirements && !seen[r.String()] {
			seen[r.String()], requirements[r.Key] = true, append(known, r)
		}
	})
	for _, key := range slices.Sorted(maps.Keys(requirements)) {
		k := daemonKey{key: key}
		if _, asked := selected[key]; asked {
			k.countless = len(requirements[key]) >= maxRequirements
			k.asked = slices.Compact(slices.Sorted(slices.Values(valuesFor(key, requirements[key]))))
		}
		keys = append(keys, k)
	}
	return keys
}

// eachRequirement visits what pending pods and devices ask of the labels of nodes.
func (c *cluster) eachRequirement(visit func(corev1.NodeSelectorRequirement)) {
	each := func(selectors ...*corev1.NodeSelector) {
		for _, r := range requirementsOf(selectors) {
			visit(r)
		}
	}
	for _, pod := range c.pending {
		each(pod.selectors...)
		for _, claim := range pod.claims {
			if claim.Status.Allocation != nil {
				each(claim.Status.Allocation.NodeSelector)
			}
		}
	}
	for _, slice := range c.in.Slices {
		each(slice.Spec.NodeSelector)
		for i := range slice.Spec.Devices {
			each(slice.Spec.Devices[i].NodeSelector)
		}
	}
}

// splitForDaemons makes sets of labels that each decide which DaemonSets run: one for each value of
// a label that has several, and for a label that pods may ask for, one without it and one for each
// value. unknown are the labels that stay undecided.
func splitForDaemons(it *InstanceType, labels map[string][]string, keys []daemonKey) (variants []map[string][]string, unknown map[string]bool) {
	variants, unknown = []map[string][]string{labels}, map[string]bool{}
	for _, k := range keys {
		values, declared := labels[k.key]
		var cases [][]string
		if !declared && len(k.asked) > 0 {
			values, cases = k.asked, [][]string{nil}
		}
		for _, value := range values {
			cases = append(cases, []string{value})
		}
		switch {
		case len(labels[k.key]) == 0 && it.leavesUnknown(k.key), !declared && k.countless, len(variants)*len(cases) > maxDaemonVariants:
			unknown[k.key] = true
		case len(cases) > 1:
			variants = withEach(variants, k.key, cases)
		}
	}
	return variants, unknown
}

// leavesUnknown says whether nodes may get a label of which the instance type says nothing, although
// no pod asks for it.
func (it *InstanceType) leavesUnknown(key string) bool {
	return key == corev1.LabelTopologyZone || key == corev1.LabelTopologyRegion || it.Label(key).Undecided != ""
}

// withEach returns a copy of each set of labels for each case of one label.
func withEach(sets []map[string][]string, key string, cases [][]string) (all []map[string][]string) {
	for _, labels := range sets {
		for _, values := range cases {
			one := maps.Clone(labels)
			one[key] = values
			all = append(all, one)
		}
	}
	return all
}
