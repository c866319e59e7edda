package allocator

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Fork returns an Allocator with all that was committed so far. From then on neither sees the
// other's changes: to revert a trial, drop its fork. The cost grows with the number of targets and
// claims that were committed, not with the cluster.
func (a *Allocator) Fork() *Allocator {
	a.mutex.RLock()
	defer a.mutex.RUnlock()
	fork := &Allocator{loop: a.loop, cluster: a.cluster, targets: make(map[string]*target, len(a.targets)), placed: maps.Clone(a.placed)}
	for id, t := range a.targets {
		own := *t
		own.claims = slices.Clone(t.claims)
		fork.targets[id] = &own
	}
	var takers []*target
	for _, t := range a.takers {
		takers = append(takers, fork.targets[t.id])
	}
	fork.setTakers(takers)
	return fork
}

// Remove gives back the devices of claims that were committed, such as those of one pod. Other
// claims keep theirs, and instance types that were dropped do not come back. Claims that were not
// committed are ignored; for those of the cluster see [Options.Departing].
func (a *Allocator) Remove(claims ...types.NamespacedName) {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	for _, claim := range claims {
		t := a.targets[a.placed[claim]]
		if t == nil {
			continue
		}
		delete(a.placed, claim)
		position := slices.Index(t.claims, claim)
		t.claims = slices.Delete(t.claims, position, position+1)
		groups := map[*group]*group{}
		t.alternatives = slices.Clone(t.alternatives) // Forks share them.
		for i, old := range t.alternatives {
			t.alternatives[i] = new(*old)
			t.alternatives[i].taken = old.taken.without(position, groups)
		}
		a.changed(t)
	}
}

// without returns a copy that lacks the claim at one position. groups holds the copy of each group,
// so that alternatives that were searched as one stay together.
func (t *taken) without(claim int, groups map[*group]*group) *taken {
	i := claim - t.before.count()
	if i < 0 {
		return &taken{before: t.before.without(claim, groups), group: t.group, reach: t.reach, devices: t.devices}
	}
	if groups[t.group] == nil {
		g := *t.group
		g.solution.Choices = allBut(g.solution.Choices, i)
		groups[t.group] = &g
	}
	return &taken{before: t.before, group: groups[t.group], reach: t.reach, devices: allBut(t.devices, i)}
}

func allBut[T any](all []T, i int) []T { return slices.Concat(all[:i], all[i+1:]) }

// Launched turns a node claim into a node of one of its instance types. Its claims keep their
// devices, and what other alternatives reserved is given back. From now on its [Target] has the
// same ID, the node and that instance type. If the node matches none of its alternatives,
// Launched returns an error and nothing changes.
func (a *Allocator) Launched(target, instanceType string, node *corev1.Node) error {
	a.mutex.Lock()
	defer a.mutex.Unlock()
	t := a.targets[target]
	if t == nil || t.node != nil || node == nil {
		return fmt.Errorf("launching %s: give a node claim to which something was committed, and its node", target)
	}
	for _, selector := range t.selectors {
		if !selector.Matches(node) {
			return fmt.Errorf("launching %s: node %s does not match its selectors (%s)", target, node.Name, selector)
		}
	}
	for _, of := range t.ofName(instanceType) {
		if of.box == nil || of.box.Matches(node) {
			t.node, t.alternatives = node, []*alternative{of}
			a.changed(t)
			return nil
		}
	}
	return fmt.Errorf("launching %s: its claims cannot be met on a %s with the labels of node %s", target, instanceType, node.Name)
}
