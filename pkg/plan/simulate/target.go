package simulate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// target is a node that exists or a node claim, with what the plan has put there.
type target struct {
	index int
	name  string
	host  *topology.Host
	load  load
	pods  []placed

	// node is nil for a node claim, as are the fields that follow it.
	node *corev1.Node
	// starting has the instance type that stands in for what the node has not published.
	starting     []*allocator.InstanceType
	stock        *stock
	volumeLimits map[string]int
	// running and held are the pods and devices that it had before the plan.
	running []*topology.Pod
	held    []taken

	// options are what a node claim may still become, preferred first. The preferred option must not
	// cost more than budget.
	options []*option
	budget  float64
	charges []charge
	// pinned says that all options are in the same topology domains.
	pinned bool
	// selectors are what pods and their devices ask of its labels.
	selectors []*corev1.NodeSelector
}

// placed is a pod on a target.
type placed struct {
	pod *podState
	// claims are those that got their devices with it.
	claims []types.NamespacedName
	// unlike names the options on which kube-scheduler would choose other devices.
	unlike []string
}

// attempt is a place for a pod that has not been committed yet.
type attempt struct {
	*question
	target *target
	result *allocator.Result
	// options are the node claim's surviving options, in their order.
	options  []*option
	requests corev1.ResourceList
}

// refusals says why a pod does not fit on each option, or on a node (key nil). The map itself is
// nil when the reasons are not needed.
type refusals map[*option]allocator.Dropped

func (r refusals) add(o *option, reason string) {
	if r != nil {
		r[o] = allocator.Dropped{Reason: reason}
	}
}

// try checks whether a pod fits on a target, and returns nil if it does not.
func (p *planner) try(ctx context.Context, q *question, t *target, why refusals) (*attempt, error) {
	if t.node == nil {
		open, affordable := p.open(q, t, why)
		if !affordable && why == nil {
			return nil, nil
		}
		return p.tryOptions(ctx, q, t, open, why)
	}
	claims, requests := q.claimsOn(t.node.Status.Allocatable, p.shared.book)
	if reason := cmp.Or(t.refusal(q.podState, requests), q.filter.Refusal(t.node.Labels, "")); reason != "" {
		why.add(nil, reason)
		return nil, nil
	}
	result, err := p.alloc.Allocate(ctx, allocator.Target{ID: t.name, Node: t.node, InstanceTypes: t.starting}, claims)
	if err != nil {
		return nil, fmt.Errorf("place pod %s on node %s: %w", q.name, t.name, err)
	}
	if len(result.Survivors) == 0 {
		if why != nil {
			why[nil] = result.Dropped[0]
		}
		return nil, nil
	}
	return &attempt{question: q, target: t, result: result, requests: requests}, nil
}

// refusal says what keeps a pod off a node, apart from devices and the placement of other pods;
// empty if nothing does.
func (t *target) refusal(pod *podState, requests corev1.ResourceList) string {
	node := t.node
	if node.DeletionTimestamp != nil {
		return "it is being deleted"
	}
	taints := node.Spec.Taints
	if node.Spec.Unschedulable {
		taints = append(slices.Clone(taints), corev1.Taint{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule})
	}
	if reason := pod.untolerated(taints); reason != "" {
		return reason
	}
	matches, err := pod.affinity.Match(node)
	switch {
	case err != nil:
		return fmt.Sprintf("the pod's node affinity is not valid: %v", err)
	case !matches:
		return "its labels do not match the pod's node selector or affinity"
	case !pod.reachesVolumes(node):
		return "it cannot reach the pod's volumes"
	case len(node.Status.Allocatable) == 0:
		return "it has no status.allocatable, and so room for nothing"
	}
	return cmp.Or(
		needsOf(requests, t.load.requests).shortage(node.Status.Allocatable, nothingElse),
		portConflict(pod.load.ports, t.load.ports), volumes.Refusal(pod.load.volumes, t.load.volumes, t.volumeLimits),
	)
}

// open returns the options of a node claim that are available and that the placement of other pods
// allows. affordable says whether one of them is within its budget.
func (p *planner) open(q *question, t *target, why refusals) (open []*option, affordable bool) {
	for _, o := range t.options {
		if _, fits := q.kind.parts[o]; !fits && why == nil {
			continue
		}
		if reason := cmp.Or(p.unavailable(t, o), q.filter.Refusal(o.node.Labels, t.name)); reason != "" {
			why.add(o, reason)
			continue
		}
		open, affordable = append(open, o), affordable || o.price() <= t.budget
	}
	return open, affordable
}

func (p *planner) tryOptions(ctx context.Context, q *question, t *target, options []*option, why refusals) (*attempt, error) {
	claims, requests := q.claimsOn(nil, p.shared.book)
	needs, ports := needsOf(requests, t.load.requests), portConflict(q.load.ports, t.load.ports)
	a := &attempt{question: q, target: t, requests: requests}
	on := allocator.Target{ID: t.name, Selectors: q.selectors}
	for _, o := range options {
		if why == nil && needs.lacking(o.room, unlimited) != nil {
			continue // without the cost of putting it in words
		}
		reason := cmp.Or(q.untolerated(o.of.Taints), needs.shortage(o.room, unlimited), ports, volumes.Refusal(q.load.volumes, t.load.volumes, o.of.VolumeLimits))
		if reason != "" {
			why.add(o, reason)
			continue
		}
		a.options, on.InstanceTypes = append(a.options, o), append(on.InstanceTypes, &o.InstanceType)
	}
	if len(a.options) == 0 {
		return nil, nil
	}
	var err error
	if a.result, err = p.alloc.Allocate(ctx, on, claims); err != nil {
		return nil, fmt.Errorf("place pod %s on a new node: %w", q.name, err)
	}
	dropped := a.result.Dropped // in the same order
	a.options = slices.DeleteFunc(a.options, func(o *option) bool {
		if len(dropped) == 0 || dropped[0].InstanceType != o.Name {
			return false
		}
		if why != nil {
			why[o] = dropped[0]
		}
		dropped = dropped[1:]
		return true
	})
	if len(a.options) == 0 || a.options[0].price() > t.budget {
		return nil, nil
	}
	if first := a.options[0]; len(t.pods) == 0 && first.of.Pool != nil && !usesOwn(placementsOn(a.result, first.Name)[0]) {
		for _, o := range a.options {
			why.add(o, "the pod needs none of its devices")
		}
		return nil, nil
	}
	return a, nil
}

func usesOwn(placement allocator.Placement) bool {
	for _, claim := range placement.Claims {
		for _, d := range claim.Devices {
			if d.Template {
				return true
			}
		}
	}
	return false
}

// take puts the pod where it was tried.
func (p *planner) take(a *attempt) error {
	t := a.target
	if err := p.alloc.Commit(a.result); err != nil {
		return fmt.Errorf("place pod %s on %s: %w", a.name, t.name, err)
	}
	if t.host == nil {
		t.host = &topology.Host{Node: &corev1.Node{}, Planned: true}
		p.topology.AddHost(t.host)
		p.nodeClaims, p.byName[t.name] = append(p.nodeClaims, t), t
	}
	pod := placed{pod: a.podState}
	for _, claim := range a.result.Survivors[0].Placements[0].Claims {
		pod.claims = append(pod.claims, claim.Claim)
	}
	for _, survivor := range a.result.Survivors {
		if survivor.Unlike {
			pod.unlike = append(pod.unlike, survivor.InstanceType)
		}
	}
	for _, claim := range a.claims {
		if newUser(a.pod, claim) {
			p.users[nameOf(claim)]++
		}
	}
	t.pods, t.load = append(t.pods, pod), t.load.with(load{a.requests, a.load.volumes, a.load.ports})
	counted := p.topology.Place(a.topology, t.host)
	if t.node != nil {
		return nil
	}
	t.options, t.selectors = a.options, append(t.selectors, a.selectors...)
	p.recharge(t)
	if counted || len(a.filter) > 0 {
		p.pin(t)
	}
	return p.narrow(t, a.result)
}

// pin fixes the topology domains of a node claim, as other pods will depend on them.
func (p *planner) pin(t *target) {
	node := t.options[0].node.DeepCopy()
	node.Name, node.Labels[corev1.LabelHostname] = t.name, t.name
	t.host.Node, t.pinned = node, true
	p.keep(t, func(o *option) bool {
		return !slices.ContainsFunc(p.shared.topologyKeys, func(key string) bool { return o.node.Labels[key] != node.Labels[key] })
	})
}

// narrow decides which devices a node claim takes among those that other nodes can reach. While
// that is undecided, the node claim would block every device that it might take.
func (p *planner) narrow(t *target, result *allocator.Result) error {
	if len(p.shared.elsewhere.units) == 0 {
		return nil
	}
	chosen := placementsOn(result, t.options[0].Name)[0]
	devices := notOwn(chosen)
	p.keep(t, func(o *option) bool {
		return slices.ContainsFunc(placementsOn(result, o.Name), func(other allocator.Placement) bool { return slices.Equal(notOwn(other), devices) })
	})
	if len(chosen.Requirements) == 0 {
		return nil
	}
	selector := selectorOf(chosen.Requirements)
	t.selectors = append(t.selectors, selector)
	if err := p.alloc.Narrow(t.name, selector); err != nil {
		return err
	}
	p.keep(t, func(o *option) bool { return len(p.alloc.Alternatives(t.name, o.Name)) > 0 })
	return nil
}

func notOwn(placement allocator.Placement) []schedulerapi.DeviceID {
	var devices []schedulerapi.DeviceID
	for _, claim := range placement.Claims {
		for _, d := range claim.Devices {
			if !d.Template && !d.AdminAccess {
				devices = append(devices, d.Device)
			}
		}
	}
	return devices
}

// keep releases the other options of a node claim.
func (p *planner) keep(t *target, good func(*option) bool) {
	var others []string
	t.options = slices.DeleteFunc(t.options, func(o *option) bool {
		if good(o) {
			return false
		}
		others = append(others, o.Name)
		return true
	})
	p.alloc.Release(t.name, others...)
}

// alternative is the allocator's name for what a target is, or will be by preference.
func (t *target) alternative() string {
	switch {
	case t.node == nil:
		return t.options[0].Name
	case t.starting != nil:
		return t.starting[0].Name
	}
	return ""
}
