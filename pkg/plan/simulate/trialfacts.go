package simulate

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// The methods of this file tell a search which steps are worth trying. What they return must
// not be changed.

// Published returns the slices of a node's own pools as they are, with DeviceTaintRules applied.
func (t *Trial) Published(node string) []*resourceapi.ResourceSlice {
	if n := t.nodes[node]; n != nil {
		return WithTaintRules(n.published, t.cluster.in.TaintRules)
	}
	return nil
}

// SharedSlices returns the slices of the pools that do not belong to one node.
func (t *Trial) SharedSlices() []*resourceapi.ResourceSlice { return t.sharedSlices }

// Wants returns the claims of a pending pod that would need devices on a node.
func (t *Trial) Wants(pod *corev1.Pod, node *corev1.Node) []*resourceapi.ResourceClaim {
	claims, _ := t.state(pod).claimsOn(node.Status.Allocatable, t.cluster.claims)
	return slices.DeleteFunc(t.present(claims), func(claim *resourceapi.ResourceClaim) bool { return claim.Status.Allocation != nil })
}

// Offer is [allocator.Allocator.Offer] with the cluster's classes and rules.
func (t *Trial) Offer(ctx context.Context, request *resourceapi.DeviceSubRequest, driver string, device *resourceapi.Device) (allocator.Offer, error) {
	return t.cluster.empty.alloc.Offer(ctx, request, driver, device)
}

// Lacks returns how much more a node must have left of CPU, memory and the like for a pending pod.
func (t *Trial) Lacks(pod *corev1.Pod, node *corev1.Node) (lacking corev1.ResourceList) {
	n := t.nodes[node.Name]
	if n == nil {
		return nil
	}
	_, requests := t.state(pod).claimsOn(node.Status.Allocatable, t.cluster.claims)
	for name, request := range requests {
		excess := request.DeepCopy()
		excess.Add(n.load.Requests[name])
		excess.Sub(node.Status.Allocatable[name])
		if request.IsZero() || excess.Sign() <= 0 {
			continue
		}
		if lacking == nil {
			lacking = corev1.ResourceList{}
		}
		lacking[name] = excess
	}
	return lacking
}

// Requests returns what a pod on a node takes of CPU, memory and the like.
func (t *Trial) Requests(pod *corev1.Pod) corev1.ResourceList {
	if r := t.residents[pod.UID]; r != nil {
		return t.loadOf(r).Requests
	}
	return nil
}

// Concerns says whether a pod on a node may matter to a pending pod by anything but its requests and
// the node's own devices: by other devices, ports, volumes, affinity or spread.
func (t *Trial) Concerns(pod, pending *corev1.Pod) bool {
	r, state, hosts := t.residents[pod.UID], t.state(pending), t.cluster.empty.topology
	if r == nil || state.topology == nil {
		return false
	}
	if slices.ContainsFunc(t.ClaimsOf(pod), func(claim *resourceapi.ResourceClaim) bool { return slices.Contains(t.claims.nodesOf(claim), nil) }) {
		return true
	}
	if state.topology.Constrained() {
		hosts.Expect(state.topology)
	}
	return len(state.load.Ports) > 0 && len(t.loadOf(r).Ports) > 0 || len(state.load.Volumes) > 0 && len(t.loadOf(r).Volumes) > 0 ||
		state.topology.Constrained() && hosts.Counts(r.rules) || hosts.Repels(r.rules, state.topology)
}

// Likeness is equal for pending pods that are interchangeable.
func (t *Trial) Likeness(pod *corev1.Pod) string {
	state := t.state(pod)
	if state.topology == nil {
		return fmt.Sprint(state.class.number)
	}
	return fmt.Sprint(state.class.number, " ", state.topology.Key())
}

// SelectorFailure says on which node of the input a selector of a pending pod fails, so that
// kube-scheduler gives up on the pod; empty if on none. It reads every node.
func (t *Trial) SelectorFailure(ctx context.Context, pod *corev1.Pod) (string, error) {
	if t.state(pod).problem != "" {
		return "", nil
	}
	p := *t.cluster.empty
	p.alloc = p.alloc.WithAllocated(allocator.Allocated(t.cluster.in.Claims, nil))
	failure, err := p.selectorFailure(ctx, t.state(pod))
	return brief(failure), err
}

// ClassSelectors returns the selectors of a DeviceClass.
func (t *Trial) ClassSelectors(name string) (selectors []resourceapi.DeviceSelector) {
	for _, class := range t.cluster.in.Classes {
		if class.Name == name {
			selectors = class.Spec.Selectors
		}
	}
	return selectors
}
