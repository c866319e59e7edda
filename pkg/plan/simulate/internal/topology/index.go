package topology

import (
	"iter"

	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/selection"
)

// index finds the items whose selectors may match some labels, without looking at the others. Each
// item is filed under the values of one label that its selector requires.
type index[T any] struct {
	byID     map[string]T
	byAnchor map[anchor][]T
}

// anchor is a label in a namespace. The namespace is empty for all, and the key for any labels.
type anchor struct{ namespace, key, value string }

// add files an item whose selector applies to one namespace, or to all if that is empty.
func (x *index[T]) add(id string, item T, namespace string, selector labels.Selector) {
	if x.byID == nil {
		x.byID, x.byAnchor = map[string]T{}, map[anchor][]T{}
	}
	x.byID[id] = item
	requirements, selectable := selector.Requirements()
	if !selectable {
		return
	}
	// The label that the fewest others are filed under is likely to be the rarest.
	best, fewest := []anchor{{namespace: namespace}}, -1
	for _, r := range requirements {
		if operator := r.Operator(); operator != selection.In && operator != selection.Equals {
			continue
		}
		var anchors []anchor
		others := 0
		for value := range r.Values() {
			a := anchor{namespace, r.Key(), value}
			anchors, others = append(anchors, a), others+len(x.byAnchor[a])
		}
		if fewest < 0 || others < fewest {
			best, fewest = anchors, others
		}
	}
	for _, a := range best {
		x.byAnchor[a] = append(x.byAnchor[a], item)
	}
}

// candidates yields, once and in no order, each item that may match.
func (x *index[T]) candidates(namespace string, set map[string]string) iter.Seq[T] {
	return func(yield func(T) bool) {
		all := func(a anchor) bool {
			for _, item := range x.byAnchor[a] {
				if !yield(item) {
					return false
				}
			}
			return true
		}
		filed := func(key, value string) bool {
			return all(anchor{"", key, value}) && (namespace == "" || all(anchor{namespace, key, value}))
		}
		if len(x.byAnchor) == 0 || !filed("", "") {
			return
		}
		for key, value := range set {
			if key != "" && !filed(key, value) {
				return
			}
		}
	}
}
