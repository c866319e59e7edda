package simulate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// chooseLabels finds labels with which the first option of a node claim has room for all its pods. It
// leaves a label out if it can, and otherwise takes the first value that works. required are the
// keys that cannot have another value, or be absent, if all others stay as they are.
func (p *planner) chooseLabels(ctx context.Context, t *target) (node *corev1.Node, required []string, err error) {
	keys, values := p.choices(t)
	var chosen []corev1.NodeSelectorRequirement
	for i, key := range keys {
		for _, value := range values[i] {
			with := append(slices.Clone(chosen), exactly(key, value))
			if allowed, err := p.allows(ctx, t, with); err != nil {
				return nil, nil, err
			} else if allowed {
				chosen = with
				break
			}
		}
		if len(chosen) == i {
			return nil, nil, fmt.Errorf("no value of label %s suits all pods of node claim %s: give instance types the labels that their nodes have", key, t.name)
		}
	}
	node, required = t.options[0].node.DeepCopy(), append(p.decided(t), askedGPUNames(t)...)
	node.Name, node.Labels[corev1.LabelHostname] = t.name, t.name
	for i, key := range keys {
		if len(chosen[i].Values) == 0 {
			continue
		}
		node.Labels[key] = chosen[i].Values[0]
		for _, value := range values[i] {
			other := slices.Clone(chosen)
			other[i] = exactly(key, value)
			if allowed, err := p.allows(ctx, t, other); err != nil {
				return nil, nil, err
			} else if !allowed {
				required = append(required, key)
				break
			}
		}
	}
	slices.Sort(required)
	return node, slices.Compact(required), nil
}

// decided returns the labels of a node claim for which it rules out some of what its instance type
// offers: another value, or no such label.
func (p *planner) decided(t *target) (keys []string) {
	first := t.options[0]
	var kept []*launchOption
	for _, o := range t.options {
		if o.instanceType == first.instanceType {
			kept = append(kept, o)
		}
	}
	for _, o := range p.cluster.options {
		if o.instanceType != first.instanceType || slices.Contains(kept, o) {
			continue
		}
		for key := range first.node.Labels {
			if !slices.ContainsFunc(kept, func(own *launchOption) bool { return slices.Equal(own.Labels[key], o.Labels[key]) }) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// askedGPUNames returns the administrator's labels by which the pods of a node claim name its GPU.
func askedGPUNames(t *target) (keys []string) {
	first := t.options[0]
	for _, r := range requirementsOf(t.selectors) {
		if _, has := first.node.Labels[r.Key]; !has || r.Operator != corev1.NodeSelectorOpIn {
			continue
		}
		if _, applies := first.instanceType.valuesNamingGPU(r.Key, r.Values); applies {
			keys = append(keys, r.Key)
		}
	}
	return keys
}

func selectorOf(requirements []corev1.NodeSelectorRequirement) *corev1.NodeSelector {
	return &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{MatchExpressions: requirements}}}
}

// exactly requires a label to have a value, or to be absent for nil.
func exactly(key string, value *string) corev1.NodeSelectorRequirement {
	if value == nil {
		return corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpDoesNotExist}
	}
	return corev1.NodeSelectorRequirement{Key: key, Operator: corev1.NodeSelectorOpIn, Values: []string{*value}}
}

// allows says whether a node that meets the requirements has room for all pods of a node claim.
func (p *planner) allows(ctx context.Context, t *target, requirements []corev1.NodeSelectorRequirement) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, fmt.Errorf("choose labels for node claim %s: %w", t.name, err)
	}
	result, err := p.alloc.Allocate(ctx, allocator.Target{
		ID: t.name, InstanceTypes: []*allocator.InstanceType{&t.options[0].InstanceType}, Selectors: []*corev1.NodeSelector{selectorOf(requirements)},
	}, nil)
	if err != nil {
		return false, fmt.Errorf("choose labels for node claim %s: %w", t.name, err)
	}
	return len(result.Survivors) > 0, nil
}

// choices are the labels that are still open, in order, with the values that each may have; nil
// stands for none.
func (p *planner) choices(t *target) (keys []string, values [][]*string) {
	first, known := t.options[0], map[string][]*string{}
	for key, all := range first.Labels {
		for i := 0; i < len(all) && len(all) > 1; i++ {
			known[key] = append(known[key], &all[i])
		}
	}
	requirements := requirementsOf(t.selectors)
	for _, a := range p.alloc.Alternatives(t.name, first.Name) {
		requirements = append(requirements, a.Requirements...)
	}
	requirements = first.ownPlacesFirst(requirements)
	for _, r := range requirements {
		if _, declared := first.Labels[r.Key]; !declared && known[r.Key] == nil {
			known[r.Key] = []*string{nil}
			for _, value := range valuesFor(r.Key, requirements) {
				known[r.Key] = append(known[r.Key], &value)
			}
		}
	}
	keys = slices.Sorted(maps.Keys(known))
	for _, key := range keys {
		values = append(values, known[key])
	}
	return keys, values
}

// valuesFor returns one value from each class that the requirements can tell apart: the values that
// they name, a word that they do not name, and integers next to their bounds.
func valuesFor(key string, requirements []corev1.NodeSelectorRequirement) []string {
	var named, integers, padded []string
	requirements = slices.DeleteFunc(slices.Clone(requirements), func(r corev1.NodeSelectorRequirement) bool { return r.Key != key })
	steps := map[corev1.NodeSelectorOperator]int64{corev1.NodeSelectorOpGt: 1, corev1.NodeSelectorOpLt: -1}
	for _, r := range requirements {
		if steps[r.Operator] == 0 {
			named = append(named, r.Values...)
		}
	}
	isNamed := sets.New(named...)
	word := "true"
	for n := 2; isNamed.Has(word); n++ {
		word = "true-" + strconv.Itoa(n)
	}
	// spelled is the first integer from n on that has a spelling which is not named.
	spelled := func(n, step int64) string {
		for ; ; n += step {
			for text := strconv.FormatInt(n, 10); len(text) <= validation.LabelValueMaxLength; text = "0" + text {
				if !isNamed.Has(text) {
					return text
				}
			}
		}
	}
	for _, r := range requirements {
		step := steps[r.Operator]
		n, err := strconv.ParseInt(strings.Join(r.Values, ","), 10, 64)
		if step == 0 || err != nil {
			continue
		}
		// If every integer of a range is ruled out by name, "03" is still between 2 and 4.
		padded = append(padded, spelled(n+step, step))
		for n += step; isNamed.Has(strconv.FormatInt(n, 10)); {
			n += step
		}
		integers = append(integers, strconv.FormatInt(n, 10))
	}
	all := slices.Concat(named, []string{word}, integers, padded)
	return oneOfEachClass(slices.DeleteFunc(all, func(value string) bool { return len(validation.IsValidLabelValue(value)) > 0 }), requirements)
}

// oneOfEachClass keeps the first of the values that all requirements treat alike, so that a long
// list costs no more questions to the allocator than a short one.
func oneOfEachClass(values []string, requirements []corev1.NodeSelectorRequirement) []string {
	// The class of a value lists the requirements that name it, or whose bound it meets.
	classes := map[string][]byte{}
	for i, r := range requirements {
		members := r.Values
		if r.Operator == corev1.NodeSelectorOpGt || r.Operator == corev1.NodeSelectorOpLt {
			members = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return !allowsValue(r, value) })
		}
		for _, value := range members {
			classes[value] = fmt.Appendf(classes[value], "%d,", i)
		}
	}
	var kept []string
	seen := sets.New[string]()
	for _, value := range values {
		if class := string(classes[value]); !seen.Has(class) {
			seen.Insert(class)
			kept = append(kept, value)
		}
	}
	return kept
}

func placementsOn(result *allocator.Result, instanceType string) []allocator.Placement {
	for _, s := range result.Survivors {
		if s.InstanceType == instanceType {
			return s.Placements
		}
	}
	return nil
}
