package trial

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// Verdict says whether a pod fits on a node, or the first thing that is in its way.
type Verdict int

// The verdicts, in the order of the checks.
const (
	// Excluded is for a node that would refuse the pod even without other pods, whatever its devices.
	Excluded Verdict = iota
	// Crowded is for other pods' requests, ports and volumes, anti-affinity and topology spread.
	Crowded
	// NoDevices is for claims that cannot be met. Undecided is for a search that was too long to tell.
	NoDevices
	Undecided
	// NoAffinity is for a pod that fits, except that no pod is near for which it has an affinity.
	NoAffinity
	Fits
)

// Fit is the answer for one pod and one node.
type Fit struct {
	Verdict Verdict
	Node    string
	// Claims are those that the pod would get devices for: the ones that kube-scheduler would choose.
	Claims []model.Claim
	// Assumed says that it needs a withdrawn partition of which it is not known that it would return.
	Assumed bool

	at       Mark
	pod      *snapshot.PodInfo
	claims   []*resourceapi.ResourceClaim
	requests corev1.ResourceList
	got      []allocator.ClaimAllocation
}

// fullNode is a node's devices with those that are withdrawn.
type fullNode struct {
	slices  []*resourceapi.ResourceSlice
	assumed bool
	// published are the devices without those that are withdrawn.
	devices, published func() *deviceset.Set
	alloc              func() (*allocator.Allocator, error)
}

func (t *Trial) fullNode(n *trialNode) *fullNode {
	if n.full != nil {
		return n.full
	}
	c := t.snapshot
	restored, assumed := t.withdrawn.Restore(n.published)
	if assumed && t.options.KnownOnly {
		restored, assumed = n.published, false
	}
	full := &fullNode{slices: snapshot.WithTaintRules(restored, c.Input.TaintRules), assumed: assumed}
	full.devices = sync.OnceValue(func() *deviceset.Set { return deviceset.New(deviceset.Newest(full.slices)) })
	full.published = sync.OnceValue(func() *deviceset.Set { return deviceset.New(deviceset.Newest(n.published)) })
	full.alloc = sync.OnceValues(func() (*allocator.Allocator, error) {
		if slices.Equal(restored, n.published) {
			return t.now.Alloc, nil
		}
		return allocator.New(allocator.Options{Slices: slices.Concat(full.slices, t.sharedSlices), Classes: c.Input.Classes, Rules: c.Rules, Cache: c.Settings.Cache})
	})
	n.full = full
	return full
}

// Slices returns the slices of a node's own pools, with its withdrawn partitions and with
// DeviceTaintRules applied, and whether some of those partitions are only assumed.
func (t *Trial) Slices(node string) (all []*resourceapi.ResourceSlice, assumed bool) {
	n := t.nodes[node]
	if n == nil {
		return nil, false
	}
	full := t.fullNode(n)
	return full.slices, full.assumed
}

// state reads a pod once.
func (t *Trial) state(pod *corev1.Pod) *snapshot.PodInfo {
	if t.states[pod] == nil {
		t.states[pod] = t.snapshot.NewPod(pod)
	}
	return t.states[pod]
}

// Problem says why a pending pod cannot go to any node, empty if it may.
func (t *Trial) Problem(pod *corev1.Pod) string {
	state := *t.state(pod)
	state.Claims = t.present(state.Claims)
	return snapshot.Brief(t.now.Problem(&state))
}

// Doubt says why kube-scheduler may not bind a pending pod where it fits, after the promised pods; empty
// if nothing is only assumed.
func (t *Trial) Doubt(pod *corev1.Pod) string {
	var before []*snapshot.PodInfo
	for _, r := range t.promised {
		before = append(before, t.state(r.rules.Pod))
	}
	return t.snapshot.Doubt(t.state(pod), before...)
}

// OverMemory says why a quota on GPU memory would refuse these devices to a pending pod, after the
// promised pods; empty if none would.
func (t *Trial) OverMemory(pod *corev1.Pod, claims []model.Claim) string {
	var all []snapshot.Planned
	for _, r := range t.promised {
		all = append(all, snapshot.Planned{Pod: t.state(r.rules.Pod), Claims: r.planned})
	}
	return t.snapshot.OverMemory(append(all, snapshot.Planned{Pod: t.state(pod), Claims: claims})...)[podclaims.NameOf(pod)]
}

func (t *Trial) present(claims []*resourceapi.ResourceClaim) []*resourceapi.ResourceClaim {
	claims = slices.Clone(claims)
	for i, claim := range claims {
		claims[i] = t.claims.present(claim)
	}
	return claims
}

// Admits says whether a node would take a pending pod if it had no other pods, whatever its own devices.
func (t *Trial) Admits(pod *corev1.Pod, node string) bool {
	n, state := t.nodes[node], t.state(pod)
	if n == nil || state.Problem != "" {
		return false
	}
	for _, claim := range state.Claims {
		if a := t.claims.present(claim).Status.Allocation; a != nil && a.NodeSelector != nil {
			if reaches, err := corehelpers.MatchNodeSelectorTerms(n.Node, a.NodeSelector); err != nil || !reaches {
				return false
			}
		}
	}
	_, requests := state.ClaimsOn(n.Node.Status.Allocatable, t.snapshot.Claims)
	return snapshot.NewFilter(state, requests, noderesources.Load{}).Allows(n.Site())
}

// Fit says whether a pending pod fits on a node now, if it cannot have the closed devices. It changes
// nothing. The pod must not be changed afterwards.
func (t *Trial) Fit(ctx context.Context, pod *corev1.Pod, node string, closed ...schedulerapi.DeviceID) (*Fit, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	n := t.nodes[node]
	if n == nil {
		return nil, fmt.Errorf("try pod %s: there is no node %q", podclaims.NameOf(pod), node)
	}
	fit := &Fit{Verdict: Excluded, Node: node, at: t.Mark(), pod: t.state(pod)}
	if !t.Admits(pod, node) {
		return fit, nil
	}
	claims, requests := fit.pod.ClaimsOn(n.Node.Status.Allocatable, t.snapshot.Claims)
	fit.claims, fit.requests = t.present(claims), requests
	apart, _ := t.now.Topology.Filter(fit.pod.Topology, nil).Split()
	if !snapshot.NewFilter(fit.pod, requests, n.Load).HasRoom(n.Site()) || !apart.Allows(n.Node.Labels, "") || t.Problem(pod) != "" {
		fit.Verdict = Crowded
		return fit, nil
	}
	if err := t.findDevices(ctx, fit, n, closed); err != nil {
		return nil, fmt.Errorf("try pod %s on node %s: %w", fit.pod.Name, node, err)
	}
	if fit.Verdict == Fits && !t.attracts(fit.pod.Topology, n) {
		fit.Verdict = NoAffinity
	}
	return fit, nil
}

// attracts checks a pod's affinity. As in kube-scheduler, it must hold both with and without the pods
// that may yet go elsewhere.
func (t *Trial) attracts(pod *topology.Pod, n *trialNode) bool {
	if !pod.Attracted() {
		return true
	}
	hosts := t.now.Topology
	holds := func() bool {
		_, together := hosts.Filter(pod, nil).Split()
		return together.Allows(n.Node.Labels, "")
	}
	with := holds()
	for _, r := range t.promised {
		if t.residents[r.rules.UID] == r {
			hosts.Remove(r.rules, r.node.host)
			defer hosts.Place(r.rules, r.node.host)
		}
	}
	return with && holds()
}

// findDevices sets the verdict on a pod's claims. It relies on an assumption only where it has to, and
// only for room that the trial has made.
func (t *Trial) findDevices(ctx context.Context, fit *Fit, n *trialNode, closed []schedulerapi.DeviceID) error {
	if len(fit.claims) == 0 {
		fit.Verdict = Fits
		return nil
	}
	full := t.fullNode(n)
	alloc, err := full.alloc()
	if err != nil {
		return err
	}
	held := t.claims.on(n)
	for _, claim := range t.claims.on(nil) {
		if !slices.Contains(t.claims.nodesOf(claim), n) {
			held = append(held, claim)
		}
	}
	allocated := allocator.Allocated(held, nil)
	if err := fit.allocate(ctx, alloc.WithAllocated(allocated, closed...), n); err != nil {
		return err
	}
	if full.assumed && slices.ContainsFunc(snapshot.HeldBy(fit.got), func(d deviceset.Held) bool {
		return full.devices().ByDevice[d.ID] != nil && full.published().ByDevice[d.ID] == nil
	}) {
		guess := fit.got
		if err := fit.allocate(ctx, t.now.Alloc.WithAllocated(allocated, closed...), n); err != nil {
			return err
		}
		if fit.Verdict != Fits && n.releases > 0 {
			fit.Verdict, fit.got, fit.Assumed = Fits, guess, true
		}
	}
	if len(fit.got) > 0 {
		fit.Claims = snapshot.DescribeClaims(fit.got, full.devices(), t.snapshot.NetworkDevices)
	}
	return nil
}

func (f *Fit) allocate(ctx context.Context, alloc *allocator.Allocator, n *trialNode) error {
	result, err := alloc.Allocate(ctx, allocator.Target{ID: n.Name, Node: n.Node, NoReasons: true}, f.claims)
	switch {
	case err != nil:
		return err
	case len(result.Survivors) > 0:
		f.Verdict, f.got = Fits, result.Survivors[0].Placements[0].Claims
	case result.Dropped[0].Unknown:
		f.Verdict, f.got = Undecided, nil
	default:
		f.Verdict, f.got = NoDevices, nil
	}
	return nil
}

// Place puts a pod where it fits. The trial must be in the state in which the fit was found.
func (t *Trial) Place(fit *Fit) error {
	switch {
	case fit.Verdict != Fits || fit.pod == nil:
		return errors.New("place a pod: it does not fit")
	case fit.at != t.Mark():
		return fmt.Errorf("place pod %s: the trial has changed: try it again", fit.pod.Name)
	case t.residents[fit.pod.Pod.UID] != nil:
		return fmt.Errorf("place pod %s: it is on a node already", fit.pod.Name)
	}
	n := t.nodes[fit.Node]
	t.add(&resident{rules: fit.pod.Topology, planned: fit.Claims, node: n, load: &noderesources.Load{Requests: fit.requests, Volumes: fit.pod.Load.Volumes, Ports: fit.pod.Load.Ports}})
	for _, claim := range fit.claims {
		var allocation *resourceapi.AllocationResult
		if i := slices.IndexFunc(fit.got, func(got allocator.ClaimAllocation) bool { return got.Claim == podclaims.NameOf(claim) }); i >= 0 {
			allocation = t.allocationOf(fit.got[i], n)
		}
		t.reserve(claim, fit.pod.Pod, allocation)
	}
	return nil
}

// Promise is Place for a pod that may yet go elsewhere: it takes its room, but no other pod's
// affinity can rely on it.
func (t *Trial) Promise(fit *Fit) error {
	if err := t.Place(fit); err != nil {
		return err
	}
	t.promised = append(t.promised, t.residents[fit.pod.Pod.UID])
	t.record(func() { t.promised = t.promised[:len(t.promised)-1] })
	return nil
}
