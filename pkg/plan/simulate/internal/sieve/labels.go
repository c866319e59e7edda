package sieve

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// MaxLookups is how many values of a label a scan looks up.
const MaxLookups = 64

// nameField stands for a node's name among the keys of labels, none of which has a colon.
const nameField = "field:" + metav1.ObjectNameField

// Labels knows which values the labels of places may have. The zero value is for places of which
// nothing is known until [Labels.Decide] is called.
type Labels struct {
	nodes []*corev1.Node
	keys  map[string]*label
}

// label has, for the places on which a label is decided, the values that it may have there.
type label struct {
	decided Set
	byValue map[string]*Set
}

// LabelsOf is for places that are nodes, which must not change. A label is read when it is first needed.
func LabelsOf(nodes []*corev1.Node) *Labels { return &Labels{nodes: nodes} }

func (x *Labels) label(key string) *label {
	if known := x.keys[key]; known != nil {
		return known
	}
	l := &label{byValue: map[string]*Set{}}
	for i, node := range x.nodes {
		l.decided.Add(i)
		if key == nameField {
			l.add(node.Name, i)
		} else if value, has := node.Labels[key]; has {
			l.add(value, i)
		}
	}
	if x.keys == nil {
		x.keys = map[string]*label{}
	}
	x.keys[key] = l
	return l
}

func (l *label) add(value string, place int) {
	if l.byValue[value] == nil {
		l.byValue[value] = &Set{}
	}
	l.byValue[value].Add(place)
}

// Decide notes that a place will have one of the values of each requirement. It keeps the first
// requirement for a key: later ones only narrow the values, so no place is ruled out wrongly.
func (x *Labels) Decide(place int, required []corev1.NodeSelectorRequirement) {
	for _, r := range required {
		if l := x.label(r.Key); !l.decided.Has(place) {
			l.decided.Add(place)
			for _, value := range r.Values {
				l.add(value, place)
			}
		}
	}
}

// SkipOthers rules out the places on which a label is known to have none of the required values.
func (x *Labels) SkipOthers(scan *Scan, required ...corev1.NodeSelectorRequirement) {
	for _, r := range required {
		l := x.label(r.Key)
		var except []*Set
		for _, value := range r.Values {
			except = append(except, l.byValue[value])
		}
		scan.Skip(&l.decided, except...)
	}
}

// RequiredValues returns those requirements of selectors that list a few values, one of which a node
// must have. A selector with several terms has none, as any one term may hold.
func RequiredValues(selectors ...*corev1.NodeSelector) (all []corev1.NodeSelectorRequirement) {
	for _, selector := range selectors {
		if selector == nil || len(selector.NodeSelectorTerms) != 1 {
			continue
		}
		term := &selector.NodeSelectorTerms[0]
		for _, r := range term.MatchExpressions {
			if r.Operator == corev1.NodeSelectorOpIn && len(r.Values) <= MaxLookups {
				all = append(all, r)
			}
		}
		for _, r := range term.MatchFields {
			if r.Operator == corev1.NodeSelectorOpIn && r.Key == metav1.ObjectNameField {
				all = append(all, corev1.NodeSelectorRequirement{Key: nameField, Values: r.Values})
			}
		}
	}
	return all
}
