package simulate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// daemonPods are the pods that DaemonSets have on a new node. Launch options with the same hardware
// and DaemonSets share them.
type daemonPods struct {
	running []*daemon
	// residents are those that the rules between pods concern.
	residents []*topology.Pod
	load      noderesources.Load
	// templates are the hardware's, with what the pods hold; held and demand say the same.
	templates []allocator.Template
	held      []deviceset.Held
	demand    demand.Demand
	// holders are those that hold devices, and warnings are for plans that have such a node.
	holders  []string
	warnings []string
}

// daemonPlacer gives the pods of DaemonSets their places before any plan is made, as they come to
// a node before other pods do.
type daemonPlacer struct {
	*cluster
	// alloc is made when the first pod needs devices.
	alloc      *allocator.Allocator
	onNewNodes map[daemonPodsKey]*daemonPods
}

type daemonPodsKey struct {
	hardware *hardware
	// daemons has the numbers of the DaemonSets, and the labels if devices depend on them.
	daemons string
}

func (c *cluster) newDaemonPlacer() *daemonPlacer {
	return &daemonPlacer{cluster: c, onNewNodes: map[daemonPodsKey]*daemonPods{}}
}

// allocate reserves devices for claims as kube-scheduler would, or says why it cannot.
func (p *daemonPlacer) allocate(ctx context.Context, d *daemon, on allocator.Target, claims []*resourceapi.ResourceClaim) (devices []allocator.DeviceAllocation, refusal string, err error) {
	if len(claims) == 0 {
		return nil, "", nil
	}
	if p.alloc == nil {
		if p.alloc, err = p.newAllocator(allocator.Predict, p.in.Claims); err != nil {
			return nil, "", err
		}
	}
	own := slices.Clone(claims)
	for i, claim := range claims {
		if claim.Status.Allocation == nil { // Each node has a claim of its own.
			own[i] = &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: claim.Namespace, Name: claim.Name + "-" + on.ID}, Spec: claim.Spec}
		}
	}
	var result *allocator.Result
	err = p.limited(ctx, d.podState, func(ctx context.Context) (err error) {
		result, err = p.alloc.Allocate(ctx, on, own)
		return err
	})
	if err != nil {
		return nil, "", fmt.Errorf("find devices for a DaemonSet: %w", err)
	}
	if result == nil {
		return nil, d.class.timedOut, nil
	}
	if len(result.Survivors) == 0 {
		return nil, result.Dropped[0].Reason, nil
	}
	for _, claim := range result.Survivors[0].Placements[0].Claims {
		for _, d := range claim.Devices {
			if !d.AdminAccess {
				devices = append(devices, d)
			}
		}
	}
	if err := p.alloc.Commit(result); err != nil {
		return nil, "", fmt.Errorf("reserve devices for a DaemonSet: %w", err)
	}
	return devices, "", nil
}

// onNewNode returns the pods that a node of an option gets. One that finds no devices there stays
// pending, and takes nothing.
func (p *daemonPlacer) onNewNode(ctx context.Context, o *launchOption, unknown map[string]bool) (*daemonPods, error) {
	var wanting []*daemon
	var numbers []int
	for i, d := range p.daemons {
		if d.runsOn(o.node, unknown) {
			wanting, numbers = append(wanting, d), append(numbers, i)
		}
	}
	key := daemonPodsKey{o.hardware, fmt.Sprint(numbers)}
	if len(wanting) > 0 && len(p.networkDevices.Units) > 0 {
		key.daemons += fmt.Sprint(o.Labels)
	}
	if known := p.onNewNodes[key]; known != nil {
		return known, nil
	}
	pods := &daemonPods{templates: o.hardware.templates, demand: demand.Demand{}}
	on := allocator.Target{ID: newNodeHostname, InstanceTypes: []*allocator.InstanceType{{Name: o.instanceType.Name, Labels: o.Labels, Templates: pods.templates}}}
	for _, d := range wanting {
		claims, requests := d.claimsOn(nil, p.claims)
		devices, refusal, err := p.allocate(ctx, d, on, claims)
		if err != nil {
			return nil, err
		}
		if refusal != "" {
			pods.warnings = append(pods.warnings, fmt.Sprintf("The pod of DaemonSet %s stays pending on some new nodes: %s", d.set, strings.ReplaceAll(refusal, "-"+on.ID, "")))
			continue
		}
		pods.running, pods.load = append(pods.running, d), pods.load.With(d.loadWith(requests))
		if slices.ContainsFunc(devices, func(d allocator.DeviceAllocation) bool { return !d.Template }) {
			pods.warnings = append(pods.warnings, fmt.Sprintf("Not taken into account: the devices outside new nodes that DaemonSet %s takes", d.set))
		}
		if len(devices) > 0 {
			pods.templates, pods.held = holding(pods.templates, devices), append(pods.held, heldOf(devices)...)
			pods.holders = append(pods.holders, d.set.String())
			err := p.limited(ctx, d.podState, func(ctx context.Context) error {
				pods.demand.Add(p.estimator.OfClaims(ctx, claims, o.hardware.devices), 1)
				return ctx.Err()
			})
			if err != nil {
				return nil, err
			}
		}
	}
	if p.alloc != nil {
		p.alloc.Forget(on.ID)
	}
	p.onNewNodes[key] = pods
	return pods, nil
}

// loadWith is the pod's load without the resources that its claims serve.
func (d *daemon) loadWith(requests corev1.ResourceList) noderesources.Load {
	return noderesources.Load{Requests: requests, Volumes: d.load.Volumes, Ports: d.load.Ports}
}

// holding returns templates in which those of the devices are held that are theirs.
func holding(templates []allocator.Template, devices []allocator.DeviceAllocation) []allocator.Template {
	templates = slices.Clone(templates)
	for i := range templates {
		t := &templates[i]
		for _, d := range devices {
			if d.Template && d.Device.Driver.String() == t.Driver && d.Device.Pool.String() == t.Pool {
				t.Held = append(slices.Clip(t.Held), allocator.HeldDevice{Name: d.Device.Device.String(), Consumed: d.Consumed})
			}
		}
	}
	return templates
}

// portConflict names a wanted port that a DaemonSet has, empty if there is none.
func (pods *daemonPods) portConflict(wanted []corev1.ContainerPort) string {
	if len(wanted) == 0 {
		return ""
	}
	for _, d := range pods.running {
		if conflict := noderesources.PortConflict(wanted, d.load.Ports); conflict != "" {
			return conflict + " by DaemonSet " + d.set.String()
		}
	}
	return ""
}

// daemonOnNode identifies the pod of a DaemonSet on a node.
type daemonOnNode struct {
	set  types.NamespacedName
	node string
}

// addToNodes gives existing nodes the pods that their DaemonSets have yet to create, where they fit.
func (p *daemonPlacer) addToNodes(ctx context.Context) error {
	if len(p.daemons) == 0 {
		return nil
	}
	keys, created, noRoom := p.daemonKeys(nil), p.createdDaemonPods(), map[*daemon][]string{}
	var claims []*resourceapi.ResourceClaim
	for _, t := range p.nodes {
		var devices []allocator.DeviceAllocation
		unknown := t.labelsToCome(keys)
		for _, d := range p.daemons {
			if created[daemonOnNode{d.set, t.name}] || t.node.DeletionTimestamp != nil || !d.runsOn(t.node, unknown) {
				continue
			}
			got, fits, err := p.addToNode(ctx, d, t)
			if err != nil {
				return err
			}
			if devices = append(devices, got...); !fits {
				noRoom[d] = append(noRoom[d], t.name)
			}
		}
		if len(devices) == 0 {
			continue
		}
		t.held, claims = append(t.held, heldOf(devices)...), append(claims, claimHolding(t.name, devices))
		if t.starting != nil {
			t.starting = []*allocator.InstanceType{{Name: t.starting[0].Name, Templates: holding(t.starting[0].Templates, devices)}}
		}
	}
	p.in.Claims = slices.Concat(p.in.Claims, claims)
	for _, d := range p.daemons {
		if nodes := noRoom[d]; len(nodes) > 0 {
			p.warnings = append(p.warnings, fmt.Sprintf("The pod of DaemonSet %s has no room on nodes %s", d.set, display.Some(nodes, 3)))
		}
	}
	return nil
}

// addToNode puts the pod of a DaemonSet on a node, if it fits, and returns its devices.
func (p *daemonPlacer) addToNode(ctx context.Context, d *daemon, t *target) (devices []allocator.DeviceAllocation, fits bool, err error) {
	claims, requests := d.claimsOn(t.node.Status.Allocatable, p.claims)
	if t.starting == nil && cmp.Or(
		noderesources.NeedsOf(requests, t.load.Requests).Shortage(t.node.Status.Allocatable, nothingElse),
		noderesources.PortConflict(d.load.Ports, t.load.Ports), volumes.Refusal(d.load.Volumes, t.load.Volumes, t.volumeLimits),
	) != "" {
		return nil, false, nil
	}
	devices, refusal, err := p.allocate(ctx, d, allocator.Target{ID: t.name, Node: t.node, InstanceTypes: t.starting}, claims)
	if err != nil || refusal != "" {
		return nil, false, err
	}
	t.running, t.load = append(t.running, d.topology), t.load.With(d.loadWith(requests))
	return devices, true, nil
}

// createdDaemonPods finds the pods of DaemonSets that run or are pending. They are matched by name,
// as a DaemonSet in a file has no UID.
func (c *cluster) createdDaemonPods() map[daemonOnNode]bool {
	created := map[daemonOnNode]bool{}
	for _, pod := range c.in.Pods {
		owner := metav1.GetControllerOfNoCopy(pod)
		if owner == nil || owner.Kind != "DaemonSet" || finished(pod) || c.departing[pod.UID] {
			continue
		}
		set := types.NamespacedName{Namespace: pod.Namespace, Name: owner.Name}
		if pod.Spec.NodeName != "" {
			created[daemonOnNode{set, pod.Spec.NodeName}] = true
			continue
		}
		for _, name := range nodeNamesIn(selectorsOf(pod)) { // The controller ties a pod to its node by name.
			created[daemonOnNode{set, name}] = true
		}
	}
	return created
}

// nodeNamesIn returns the values of the selectors' matchFields.
func nodeNamesIn(selectors []*corev1.NodeSelector) (names []string) {
	for _, selector := range selectors {
		for _, term := range selector.NodeSelectorTerms {
			for _, field := range term.MatchFields {
				names = append(names, field.Values...)
			}
		}
	}
	return names
}

// claimHolding returns a claim to which the published ones among the devices are allocated.
func claimHolding(node string, devices []allocator.DeviceAllocation) *resourceapi.ResourceClaim {
	claim := &resourceapi.ResourceClaim{Status: resourceapi.ResourceClaimStatus{Allocation: &resourceapi.AllocationResult{}}}
	claim.Name = "daemons/" + node
	for i, d := range devices {
		if d.Template {
			continue
		}
		result := resourceapi.DeviceRequestAllocationResult{Driver: d.Device.Driver.String(), Pool: d.Device.Pool.String(), Device: d.Device.Device.String()}
		if d.Consumed != nil {
			result.ShareID, result.ConsumedCapacity = new(types.UID(fmt.Sprint(claim.Name, "/", i))), maps.Clone(d.Consumed)
		}
		claim.Status.Allocation.Devices.Results = append(claim.Status.Allocation.Devices.Results, result)
	}
	return claim
}

// findResidents notes the pods on new nodes that pending pods count, or that repel one of them.
func (p *daemonPlacer) findResidents() {
	rules, matters := p.empty.topology, map[*daemon]bool{}
	for _, d := range p.daemons {
		repelled := func(pod *podState) bool { return pod.topology != nil && rules.Repels(d.topology, pod.topology) }
		matters[d] = rules.Counts(d.topology) || d.topology.Constrained() && slices.ContainsFunc(p.pending, repelled)
	}
	for _, pods := range p.onNewNodes {
		for _, d := range pods.running {
			if matters[d] {
				pods.residents = append(pods.residents, d.topology)
			}
		}
	}
}

// admitDaemons puts the pods of DaemonSets on a node claim that was just opened, as far as rules
// between pods concern them. It then keeps only the options that have the same ones.
func (p *planner) admitDaemons(t *target) {
	if !slices.ContainsFunc(t.options, func(o *launchOption) bool { return len(o.daemons.residents) > 0 }) {
		return
	}
	residents := t.options[0].daemons.residents
	p.keepOptions(t, func(o *launchOption) bool { return slices.Equal(o.daemons.residents, residents) })
	if len(residents) > 0 {
		p.pin(t)
	}
	for _, pod := range residents {
		p.topology.Place(pod, t.host)
	}
}
