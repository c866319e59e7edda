package topology

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// Pod is a pod with its requirements on where other pods are. Preferences are left out.
type Pod struct {
	*corev1.Pod
	spread   []spread
	affinity []term
	anti     []term
}

// term selects pods, and names the label whose values are the domains.
type term struct {
	key        string
	pods       labels.Selector
	namespaces []string
	// namespaceLabels selects more namespaces.
	namespaceLabels labels.Selector
	// running leaves out pods that are being deleted.
	running bool
	// id is equal for equal terms.
	id string
}

type spread struct {
	term
	corev1.TopologySpreadConstraint
}

// Constrained says whether the pod has any such requirement.
func (p *Pod) Constrained() bool { return len(p.spread)+len(p.affinity)+len(p.anti) > 0 }

// Keys returns the node labels that the pod's requirements name.
func (p *Pod) Keys() []string {
	var keys []string
	for _, s := range p.spread {
		keys = append(keys, s.key)
	}
	for _, t := range slices.Concat(p.affinity, p.anti) {
		keys = append(keys, t.key)
	}
	return keys
}

// Parse reads a pod. It returns an error for an invalid label selector.
func Parse(pod *corev1.Pod) (p *Pod, err error) {
	p = &Pod{Pod: pod}
	for _, c := range pod.Spec.TopologySpreadConstraints {
		if c.WhenUnsatisfiable != corev1.DoNotSchedule {
			continue
		}
		terms, err := p.parse(corev1.PodAffinityTerm{TopologyKey: c.TopologyKey, LabelSelector: c.LabelSelector, MatchLabelKeys: c.MatchLabelKeys})
		if err != nil {
			return nil, fmt.Errorf("topology spread: %w", err)
		}
		terms[0].running, terms[0].id = true, terms[0].id+" running"
		p.spread = append(p.spread, spread{terms[0], c})
	}
	a := pod.Spec.Affinity
	if a != nil && a.PodAffinity != nil {
		if p.affinity, err = p.parse(a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution...); err != nil {
			return nil, fmt.Errorf("pod affinity: %w", err)
		}
	}
	if a != nil && a.PodAntiAffinity != nil {
		if p.anti, err = p.parse(a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution...); err != nil {
			return nil, fmt.Errorf("pod anti-affinity: %w", err)
		}
	}
	return p, nil
}

func (p *Pod) parse(specs ...corev1.PodAffinityTerm) (terms []term, err error) {
	for _, spec := range specs {
		t := term{key: spec.TopologyKey, namespaces: spec.Namespaces}
		if len(t.namespaces) == 0 && spec.NamespaceSelector == nil {
			t.namespaces = []string{p.Namespace}
		}
		if t.namespaceLabels, err = metav1.LabelSelectorAsSelector(spec.NamespaceSelector); err != nil {
			return nil, err
		}
		if t.pods, err = metav1.LabelSelectorAsSelector(spec.LabelSelector); err != nil {
			return nil, err
		}
		// The API server merges these keys into the selector, but a manifest has not been through it.
		for i, key := range slices.Concat(spec.MatchLabelKeys, spec.MismatchLabelKeys) {
			value, has := p.Labels[key]
			if !has {
				continue
			}
			operator := selection.In
			if i >= len(spec.MatchLabelKeys) {
				operator = selection.NotIn
			}
			requirement, err := labels.NewRequirement(key, operator, []string{value})
			if err != nil {
				return nil, err
			}
			t.pods = t.pods.Add(*requirement)
		}
		// A selector that matches nothing prints the same as one that matches everything.
		t.id = fmt.Sprintf("%q %q %t %q %q %t", t.key, t.pods, t.pods.Empty(), t.namespaces, t.namespaceLabels, t.namespaceLabels.Empty())
		terms = append(terms, t)
	}
	return terms, nil
}
