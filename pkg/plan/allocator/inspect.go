package allocator

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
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
