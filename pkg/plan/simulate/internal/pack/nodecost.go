package pack

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/eviction"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
)

// workloads counts the running and planned pods that keep an autoscaler from removing a node as empty.
func (t *Target) workloads() int {
	count := len(t.pods)
	for _, pod := range t.Running {
		if !eviction.EndsWithNode(pod.Pod) && pod.DeletionTimestamp == nil {
			count++
		}
	}
	return count
}

// nodeCosts has the prices of the nodes whose instance types are known. An estimate cannot be
// compared with a price, so estimates count only if no node has a price.
func (p *Planner) nodeCosts() map[*Target]float64 {
	prices := map[*Target]float64{}
	estimates := map[*Target]float64{}
	for _, t := range p.Nodes {
		labels := t.Node.Labels
		for _, it := range p.Cluster.Input.InstanceTypes {
			if it.Name != labels[corev1.LabelInstanceTypeStable] {
				continue
			}

			i := slices.IndexFunc(it.Offerings, func(o model.Offering) bool {
				has := func(key, value string) bool { return cmp.Or(value, labels[key]) == labels[key] }
				return o.Price != nil && has(corev1.LabelTopologyZone, o.Zone) && has(model.CapacityTypeLabel, o.CapacityType)
			})
			switch {
			case i >= 0:
				prices[t] = *it.Offerings[i].Price
			case it.Price > 0:
				prices[t] = it.Price
			case it.EstimatedCost > 0:
				estimates[t] = it.EstimatedCost
			}
		}
	}

	if len(prices) == 0 {
		return estimates
	}
	return prices
}

// harmlessDestinations are the nodes on which the pods of a node cannot raise the bill. Pods on an
// empty node keep it from being removed, and pods on a more expensive one keep it after its own work has ended.
func (p *Planner) harmlessDestinations(from *Target, costs map[*Target]float64) *sieve.Set {
	const nodePool = "karpenter.sh/nodepool"
	saved, savedKnown := costs[from]

	var harmless sieve.Set
	for i, to := range p.nodeIndex().targets {
		same := func(label string) bool { return from.Node.Labels[label] == to.Node.Labels[label] }
		noDearer := same(corev1.LabelInstanceTypeStable) && same(model.CapacityTypeLabel)
		if cost, known := costs[to]; known && savedKnown {
			// An instance type's own price or estimate lacks the discount of spot and reserved capacity.
			losesDiscount := !same(model.CapacityTypeLabel) && to.Node.Labels[model.CapacityTypeLabel] == "on-demand"
			noDearer = cost <= saved && !losesDiscount
		}

		withoutGPUs := len(to.Devices.Units) == 0
		staysAnyway := (withoutGPUs || from.Node.Labels[nodePool] != "") && to.Node.Labels[nodePool] == ""
		if staysAnyway || to.workloads() > 0 && (noDearer || withoutGPUs) {
			harmless.Add(i)
		}
	}
	return &harmless
}
