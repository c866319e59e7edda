package trial

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// The methods of this file tell a search which steps are worth trying. What they return must
// not be changed.

// Published returns the slices of a node's own pools as they are, with DeviceTaintRules applied.
func (t *Trial) Published(node string) []*resourceapi.ResourceSlice {
	if n := t.nodes[node]; n != nil {
		return snapshot.WithTaintRules(n.published, t.snapshot.Input.TaintRules)
	}
	return nil
}

// SharedSlices returns the slices of the pools that do not belong to one node.
func (t *Trial) SharedSlices() []*resourceapi.ResourceSlice { return t.sharedSlices }

// Wants returns the claims of a pending pod that would need devices on a node.
func (t *Trial) Wants(pod *corev1.Pod, node *corev1.Node) []*resourceapi.ResourceClaim {
	claims, _ := t.state(pod).ClaimsOn(node.Status.Allocatable, t.snapshot.Claims)
	return slices.DeleteFunc(t.present(claims), func(claim *resourceapi.ResourceClaim) bool { return claim.Status.Allocation != nil })
}

// Offer is [allocator.Allocator.Offer] with the cluster's classes and rules.
func (t *Trial) Offer(ctx context.Context, request *resourceapi.DeviceSubRequest, driver string, device *resourceapi.Device) (allocator.Offer, error) {
	return t.now.Alloc.Offer(ctx, request, driver, device)
}

// Lacks returns how much more a node must have left of CPU, memory and the like for a pending pod.
func (t *Trial) Lacks(pod *corev1.Pod, node *corev1.Node) (lacking corev1.ResourceList) {
	n := t.nodes[node.Name]
	if n == nil {
		return nil
	}
	_, requests := t.state(pod).ClaimsOn(node.Status.Allocatable, t.snapshot.Claims)
	for name, request := range requests {
		excess := request.DeepCopy()
		excess.Add(n.Load.Requests[name])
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
	r, state, hosts := t.residents[pod.UID], t.state(pending), t.now.Topology
	if r == nil || state.Topology == nil {
		return false
	}
	if slices.ContainsFunc(t.ClaimsOf(pod), func(claim *resourceapi.ResourceClaim) bool { return slices.Contains(t.claims.nodesOf(claim), nil) }) {
		return true
	}
	if state.Topology.Constrained() {
		hosts.Expect(state.Topology)
	}
	return len(state.Load.Ports) > 0 && len(t.loadOf(r).Ports) > 0 || len(state.Load.Volumes) > 0 && len(t.loadOf(r).Volumes) > 0 ||
		state.Topology.Constrained() && hosts.Counts(r.rules) || hosts.Repels(r.rules, state.Topology)
}

// Likeness is equal for pending pods that are interchangeable.
func (t *Trial) Likeness(pod *corev1.Pod) string {
	state := t.state(pod)
	if state.Topology == nil {
		return fmt.Sprint(state.Class.Number)
	}
	return fmt.Sprint(state.Class.Number, " ", state.Topology.Key())
}

// SelectorFailure says on which node of the input a selector of a pending pod fails, so that
// kube-scheduler gives up on the pod; empty if on none. It reads every node.
func (t *Trial) SelectorFailure(ctx context.Context, pod *corev1.Pod) (string, error) {
	if t.state(pod).Problem != "" {
		return "", nil
	}
	p := *t.now
	p.Alloc = p.Alloc.WithAllocated(allocator.Allocated(t.snapshot.Input.Claims, nil))
	failure, err := p.SelectorFailure(ctx, t.state(pod))
	return snapshot.Brief(failure), err
}

// ClassSelectors returns the selectors of a DeviceClass.
func (t *Trial) ClassSelectors(name string) (selectors []resourceapi.DeviceSelector) {
	for _, class := range t.snapshot.Input.Classes {
		if class.Name == name {
			selectors = class.Spec.Selectors
		}
	}
	return selectors
}
