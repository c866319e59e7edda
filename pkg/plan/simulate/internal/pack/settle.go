package pack

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// chooseLabels finds labels with which the first option of a node claim has room for all its pods. It
// leaves a label out if it can, and otherwise takes the first value that works. required are the
// keys that cannot have another value, or be absent, if all others stay as they are.
func (p *Planner) chooseLabels(ctx context.Context, t *Target) (node *corev1.Node, required []string, err error) {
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
			return nil, nil, fmt.Errorf("no value of label %s suits all pods of node claim %s: give instance types the labels that their nodes have", key, t.Name)
		}
	}
	node, required = t.Options[0].Node.DeepCopy(), append(p.decided(t), askedGPUNames(t)...)
	node.Name, node.Labels[corev1.LabelHostname] = t.Name, t.Name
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
func (p *Planner) decided(t *Target) (keys []string) {
	first := t.Options[0]
	var kept []*newnodes.Option
	for _, o := range t.Options {
		if o.Type == first.Type {
			kept = append(kept, o)
		}
	}
	for _, o := range p.Cluster.Options {
		if o.Type != first.Type || slices.Contains(kept, o) {
			continue
		}
		for key := range first.Node.Labels {
			if !slices.ContainsFunc(kept, func(own *newnodes.Option) bool { return slices.Equal(own.Labels[key], o.Labels[key]) }) {
				keys = append(keys, key)
			}
		}
	}
	return keys
}

// askedGPUNames returns the administrator's labels by which the pods of a node claim name its GPU.
func askedGPUNames(t *Target) (keys []string) {
	first := t.Options[0]
	for _, r := range snapshot.RequirementsOf(t.selectors) {
		if _, has := first.Node.Labels[r.Key]; !has || r.Operator != corev1.NodeSelectorOpIn {
			continue
		}
		if _, applies := newnodes.ValuesNamingGPU(first.Type, r.Key, r.Values); applies {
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
func (p *Planner) allows(ctx context.Context, t *Target, requirements []corev1.NodeSelectorRequirement) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, fmt.Errorf("choose labels for node claim %s: %w", t.Name, err)
	}
	result, err := p.Alloc.Allocate(ctx, allocator.Target{
		ID: t.Name, InstanceTypes: []*allocator.InstanceType{&t.Options[0].InstanceType}, Selectors: []*corev1.NodeSelector{selectorOf(requirements)},
	}, nil)
	if err != nil {
		return false, fmt.Errorf("choose labels for node claim %s: %w", t.Name, err)
	}
	return len(result.Survivors) > 0, nil
}

// choices are the labels that are still open, in order, with the values that each may have; nil
// stands for none.
func (p *Planner) choices(t *Target) (keys []string, values [][]*string) {
	first, known := t.Options[0], map[string][]*string{}
	for key, all := range first.Labels {
		for i := 0; i < len(all) && len(all) > 1; i++ {
			known[key] = append(known[key], &all[i])
		}
	}
	requirements := snapshot.RequirementsOf(t.selectors)
	for _, a := range p.Alloc.Alternatives(t.Name, first.Name) {
		requirements = append(requirements, a.Requirements...)
	}
	requirements = first.OwnPlacesFirst(requirements)
	for _, r := range requirements {
		if _, declared := first.Labels[r.Key]; !declared && known[r.Key] == nil {
			known[r.Key] = []*string{nil}
			for _, value := range newnodes.ValuesFor(r.Key, requirements) {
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

func PlacementsOn(result *allocator.Result, instanceType string) []allocator.Placement {
	for _, s := range result.Survivors {
		if s.InstanceType == instanceType {
			return s.Placements
		}
	}
	return nil
}
