package snapshot

import (
	"cmp"
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// State is what changes as pods are placed in a snapshot: who has which devices, and which pods are
// in which topology domains. Each plan and each trial has its own.
type State struct {
	Snapshot *Snapshot
	Alloc    *allocator.Allocator
	Topology *topology.Cluster
	// Hosts are the nodes in the topology, by their index.
	Hosts []*topology.Host
	// Users is how many pods each claim has gained.
	Users map[types.NamespacedName]int
	// read are the nodes whose devices were read off the clock, by their index.
	read sieve.Set
}

// NewState returns the state in which no pending pod is placed.
func (s *Snapshot) NewState(alloc *allocator.Allocator) *State {
	p := &State{Snapshot: s, Alloc: alloc, Topology: topology.New(s.Input.Namespaces), Users: map[types.NamespacedName]int{}}
	for _, pod := range s.Pending {
		if pod.Problem == "" {
			p.Topology.Expect(pod.Topology)
		}
	}
	for _, t := range s.Nodes {
		host := &topology.Host{Node: t.Node}
		p.Topology.AddHost(host)
		for _, pod := range t.Running {
			p.Topology.Place(pod, host)
		}
		p.Hosts = append(p.Hosts, host)
	}
	return p
}

// NewAllocator returns an allocator for the cluster's devices, with what some claims hold and nothing
// committed.
func (s *Snapshot) NewAllocator(policy allocator.Policy, claims []*resourceapi.ResourceClaim) (*allocator.Allocator, error) {
	alloc, err := allocator.New(allocator.Options{
		Slices: s.slices, Uninitialized: s.starting, Classes: s.Input.Classes, Allocated: allocator.Allocated(claims, s.departing),
		Departing: s.departing, Rules: s.Rules, Policy: policy, Budget: s.Settings.Budget, Cache: s.Settings.Cache,
	})
	if err != nil {
		return nil, fmt.Errorf("read the cluster's devices: %w", err)
	}
	return alloc, nil
}

// Problem says why a pod cannot go anywhere, empty if it may.
func (p *State) Problem(pod *PodInfo) string {
	for _, claim := range pod.Claims {
		if users := len(claim.Status.ReservedFor) + p.Users[podclaims.NameOf(claim)]; users >= resourceapi.ResourceClaimReservedForMaxSize && NewUser(pod.Pod, claim) {
			return fmt.Sprintf("ResourceClaim %s is reserved for %d pods already, which is the maximum", claim.Name, users)
		}
	}
	return cmp.Or(pod.Problem, pod.Class.Problem, pod.Class.TimedOut)
}

// IsOpen says whether a claim has yet to get its devices.
func (p *State) IsOpen(claim *resourceapi.ResourceClaim) bool {
	_, placed := p.Alloc.PlacedOn(podclaims.NameOf(claim))
	return !placed && (claim.Status.Allocation == nil || allocator.Departs(claim, p.Snapshot.departing))
}

// RequiredValues returns the values of labels of which a pod's node must have one: by its selectors,
// and by where its claims had their devices before the plan.
func (p *State) RequiredValues(pod *PodInfo) []corev1.NodeSelectorRequirement {
	required := sieve.RequiredValues(pod.Selectors...)
	for _, claim := range pod.Claims {
		if _, placed := p.Alloc.PlacedOn(podclaims.NameOf(claim)); !placed && !p.IsOpen(claim) {
			required = append(required, sieve.RequiredValues(claim.Status.Allocation.NodeSelector)...)
		}
	}
	return required
}

// Outcome is what came of trying a pod on a node.
type Outcome struct {
	// Result is nil if the pod does not fit. Dropped then says why, if reasons were asked for.
	Result  *allocator.Result
	Dropped allocator.Dropped
	// Requests are what the pod takes of the node's allocatable.
	Requests corev1.ResourceList
}

// TryNode checks whether a pod fits on a node: by the [Filter], by the placement of other pods, and by
// devices.
func (p *State) TryNode(ctx context.Context, pod *PodInfo, others topology.Filter, t *NodeInfo, detail Detail) (Outcome, error) {
	if detail == NoReasons && !others.Allows(t.Node.Labels, "") {
		return Outcome{}, nil
	}
	claims, requests := pod.ClaimsOn(t.Node.Status.Allocatable, p.Snapshot.Claims)
	if reason := cmp.Or(NewFilter(pod, requests, t.Load).First(t.Site()).Reason, others.Refusal(t.Node.Labels, "")); reason != "" {
		return Outcome{Dropped: allocator.Dropped{Reason: reason}}, nil
	}
	if err := p.WarmUp(ctx, t); err != nil {
		return Outcome{}, err
	}
	result, err := p.Alloc.Allocate(ctx, allocator.Target{ID: t.Name, Node: t.Node, InstanceTypes: t.Starting, NoReasons: detail == NoReasons}, claims)
	switch {
	case err != nil:
		return Outcome{}, fmt.Errorf("place pod %s on node %s: %w", pod.Name, t.Name, err)
	case len(result.Survivors) == 0:
		return Outcome{Dropped: result.Dropped[0]}, nil
	}
	return Outcome{Result: result, Requests: requests}, nil
}

// Detail says whether a caller wants to know why a pod does not fit, which takes longer.
type Detail bool

// The values of Detail.
const (
	NoReasons   Detail = false
	WithReasons Detail = true
)
