package pack

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/util/natural"
)

// A catalog has only machines with GPUs. A pod that needs none, such as the head of a Ray cluster, must
// neither open one nor make one larger ([model.Options.OnlyForDevices]).

// keepOffNewNodes marks the pods that have no reason to be on a new node.
func (c *Cluster) keepOffNewNodes() {
	// Replicas have equal rules, so one of them stands for all.
	wanting, others := map[string]*topology.Pod{}, map[string][]*PendingPod{}
	for _, pod := range c.ToPlace {
		switch {
		case pod.Problem != "":
		case wantsGPUNode(pod.PodInfo):
			wanting[pod.Topology.Key()] = pod.Topology
		default:
			others[pod.Topology.Key()] = append(others[pod.Topology.Key()], pod)
		}
	}
	all := slices.Collect(maps.Values(wanting))
	attracted := slices.DeleteFunc(slices.Clone(all), func(p *topology.Pod) bool { return !p.Attracted() })
	for _, pods := range others {
		rules, own := c.Empty.Topology, pods[0].Topology
		tied := slices.ContainsFunc(attracted, func(p *topology.Pod) bool { return rules.Attracts(p, own) }) ||
			own.Attracted() && slices.ContainsFunc(all, func(p *topology.Pod) bool { return rules.Attracts(own, p) })
		for _, pod := range pods {
			pod.noNewNode = !tied
		}
	}
}

// wantsGPUNode says whether a pod asks for a device, or selects nodes by their GPUs or their instance type.
func wantsGPUNode(pod *snapshot.PodInfo) bool {
	for name, amount := range pod.Load.Requests {
		if noderesources.IsExtended(name) && !amount.IsZero() {
			return true
		}
	}
	return len(pod.Claims) > 0 || slices.ContainsFunc(snapshot.RequirementsOf(pod.Selectors), func(r corev1.NodeSelectorRequirement) bool {
		demands := r.Operator != corev1.NodeSelectorOpNotIn && r.Operator != corev1.NodeSelectorOpDoesNotExist
		return demands && (newnodes.NamesGPUs(r.Key) || r.Key == corev1.LabelInstanceTypeStable)
	})
}

// setAside takes the pods that were kept off new nodes out of those that have no place.
func (p *Planner) setAside() {
	p.NotPlaced = slices.DeleteFunc(p.NotPlaced, func(pod *PendingPod) bool {
		if pod.noNewNode {
			p.withoutDevices = append(p.withoutDevices, pod.Name.String())
		}
		return pod.noNewNode
	})
	slices.SortFunc(p.withoutDevices, natural.Compare)
}
