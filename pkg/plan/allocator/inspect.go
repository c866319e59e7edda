package allocator

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator/internal/solver"
)

// Alternative is what a target to which claims were committed may still become.
type Alternative struct {
	// InstanceType is empty for a node without an instance type.
	InstanceType string
	// Requirements are the labels that the target then has, beyond what its selectors ask for.
	Requirements []corev1.NodeSelectorRequirement
	// Claims are all claims placed on the target, in commit order, with the devices that they get
	// if the target becomes this alternative.
	Claims []ClaimAllocation
}

// Alternatives returns what a target may still become, in the order of its instance types, or
// nothing if nothing was committed to it. If instance types are named, all others are left out.
func (a *Allocator) Alternatives(target string, instanceTypes ...string) []Alternative {
	a.mutex.RLock()
	defer a.mutex.RUnlock()
	t := a.targets[target]
	if t == nil {
		return nil
	}
	var alternatives []Alternative
	for _, of := range t.alternatives {
		if name := of.instanceType.name; len(instanceTypes) == 0 || slices.Contains(instanceTypes, name) {
			alternatives = append(alternatives, Alternative{InstanceType: name, Requirements: of.requirements, Claims: named(t.claims, of.taken.allDevices())})
		}
	}
	return alternatives
}

// SelectorFails says whether a CEL selector of the claims, or of their classes, fails on any device that
// a node reaches. If none does, no [Dropped] of that node has an Expression for claims with the same
// selectors, whatever else they ask for. The error is the context's.
func (a *Allocator) SelectorFails(ctx context.Context, node *corev1.Node, claims []*resourceapi.ResourceClaim) (bool, error) {
	if ctx.Err() != nil {
		return false, fmt.Errorf("evaluating selectors on %s: %w", node.Name, context.Cause(ctx))
	}
	compiled, r := a.compile(claims), a.reach(reachKey{node: node}, node)
	if compiled.err != nil || r.err != nil {
		return false, nil // Allocate reports these, and evaluates nothing.
	}
	fails, err := solver.SelectorFails(ctx, r.pools, compiled.claims)
	if err != nil {
		return false, fmt.Errorf("evaluating selectors on %s: %w", node.Name, err)
	}
	return fails, nil
}
