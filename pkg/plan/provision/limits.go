package provision

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/provision/karpenterv1"
	"apportion.dev/apportion/pkg/plan/simulate"
)

const nvidiaGPU = "nvidia.com/gpu"

func limitsOf(pool *karpenterv1.NodePool) (corev1.ResourceList, error) {
	text, own := pool.Annotations[LimitsAnnotation]
	if !own {
		limits := pool.Spec.Limits.DeepCopy()
		if gpus, has := limits[nvidiaGPU]; has {
			limits[simulate.ResourceGPUs] = gpus
			delete(limits, nvidiaGPU)
		}
		return limits, nil
	}
	limits := corev1.ResourceList{}
	for part := range strings.SplitSeq(strings.ReplaceAll(text, " ", ""), ",") {
		name, value, _ := strings.Cut(part, "=")
		quantity, err := resource.ParseQuantity(value)
		if err != nil || !slices.Contains([]string{simulate.ResourceGPUs, simulate.ResourceNodes, "cpu", "memory"}, name) {
			return nil, fmt.Errorf("annotation %s: %q is not a limit; use any of gpus=64,nodes=10,cpu=1000,memory=8Ti", LimitsAnnotation, part)
		}
		limits[corev1.ResourceName(name)] = quantity
	}
	return limits, nil
}

// capacityOf is what a NodeClaim counts against its pool's limits: until it is launched, as much as
// any of its instance types.
func (p *Provisioner) capacityOf(claim *karpenterv1.NodeClaim) corev1.ResourceList {
	capacity := corev1.ResourceList{simulate.ResourceNodes: resource.MustParse("1"), simulate.ResourceGPUs: claim.Status.Capacity[nvidiaGPU]}
	maps.Copy(capacity, claim.Status.Capacity)
	maps.Copy(capacity, p.typeOf(claim).Capacity)
	if !claim.Is(karpenterv1.Launched) {
		for _, offering := range offeringsOf(claim) {
			capacity = largest(capacity, p.typeNamed(offering.instanceType).Capacity)
		}
	}
	return capacity
}

func subtract(limits, used corev1.ResourceList) {
	for name, left := range limits {
		left.Sub(used[name])
		limits[name] = left
	}
}

// largest has the larger quantity of each resource, and none below zero.
func largest(a, b corev1.ResourceList) corev1.ResourceList {
	both := corev1.ResourceList{}
	for _, list := range []corev1.ResourceList{a, b} {
		for name, quantity := range list {
			if quantity.Cmp(both[name]) > 0 {
				both[name] = quantity
			}
		}
	}
	return both
}

// exceeds says whether more of a limited resource is wanted than is left.
func exceeds(wanted, left corev1.ResourceList) bool {
	for name, limit := range left {
		if quantity := wanted[name]; quantity.Sign() > 0 && quantity.Cmp(limit) > 0 {
			return true
		}
	}
	return false
}
