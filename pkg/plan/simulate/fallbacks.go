package simulate

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// canReplace says whether a cloud may launch one option in place of another without harm to the plan.
func canReplace(o, first *launchOption) bool {
	same := func(key string) bool { return o.node.Labels[key] == first.node.Labels[key] }
	return o.instanceType != first.instanceType && o.instanceType.Pool == first.instanceType.Pool && same(corev1.LabelTopologyZone) && same(CapacityTypeLabel) &&
		o.price() != unknownPrice && o.price() <= first.price()*FallbackFactor &&
		slices.EqualFunc(o.charges, first.charges, func(a, b quotaCharge) bool { return a.quota == b.quota && a.takes <= b.takes })
}

// FallbackFactor is the most that a fallback instance type may cost, as a multiple of the planned
// node's price.
const FallbackFactor = 1.5
