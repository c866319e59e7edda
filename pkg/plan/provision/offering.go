package provision

import (
	"cmp"
	"fmt"
	"maps"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// offeringKey is a way to get a node. An empty zone or capacity type stands for all.
type offeringKey struct{ pool, instanceType, zone, capacityType string }

// labelsOf returns the labels of a NodeClaim's node. Before the launch, they are those that are
// certain, and the planned instance type.
func labelsOf(claim *karpenterv1.NodeClaim) map[string]string {
	labels := map[string]string{}
	for _, r := range claim.Spec.Requirements {
		if r.Operator == corev1.NodeSelectorOpIn && (len(r.Values) == 1 || len(r.Values) > 1 && r.Key == corev1.LabelInstanceTypeStable) {
			labels[r.Key] = r.Values[0]
		}
	}
	maps.Copy(labels, claim.Labels)
	return labels
}

func offeringOf(claim *karpenterv1.NodeClaim) offeringKey {
	l := labelsOf(claim)
	return offeringKey{l[karpenterv1.NodePoolLabel], l[corev1.LabelInstanceTypeStable], l[corev1.LabelTopologyZone], l[simulate.CapacityTypeLabel]}
}

func (k offeringKey) String() string {
	return fmt.Sprintf("%s, %s in %s, NodePool %s", k.instanceType, cmp.Or(k.capacityType, "any capacity type"), cmp.Or(k.zone, "any zone"), k.pool)
}

// typeOf is a NodeClaim's instance type; an empty one if that is not known.
func (p *Provisioner) typeOf(claim *karpenterv1.NodeClaim) *simulate.InstanceType {
	return p.typeNamed(offeringOf(claim).instanceType)
}

func (p *Provisioner) typeNamed(name string) *simulate.InstanceType {
	for _, it := range p.options.InstanceTypes {
		if it.Name == name {
			return it
		}
	}
	return &simulate.InstanceType{}
}

// offeringsOf is all that a NodeClaim may become, by its requirements.
func offeringsOf(claim *karpenterv1.NodeClaim) (all []offeringKey) {
	for _, name := range valuesOf(claim, corev1.LabelInstanceTypeStable) {
		for _, zone := range valuesOf(claim, corev1.LabelTopologyZone) {
			for _, capacityType := range valuesOf(claim, simulate.CapacityTypeLabel) {
				all = append(all, offeringKey{claim.Labels[karpenterv1.NodePoolLabel], name, zone, capacityType})
			}
		}
	}
	return all
}

// valuesOf returns the values that a NodeClaim lists for a label, or one empty value if it lists none.
func valuesOf(claim *karpenterv1.NodeClaim, key string) []string {
	for _, r := range claim.Spec.Requirements {
		if r.Key == key && r.Operator == corev1.NodeSelectorOpIn {
			return r.Values
		}
	}
	return []string{""}
}

// andWider returns the key, and the keys that stand for it among others.
func (k offeringKey) andWider() []offeringKey {
	return []offeringKey{k, {k.pool, k.instanceType, "", k.capacityType}, {k.pool, k.instanceType, k.zone, ""}, {k.pool, k.instanceType, "", ""}}
}
