package simulate

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
)

// finish settles what node claims become, and writes the plan.
func (p *planner) finish(ctx context.Context) (_ *Plan, err error) {
	plan := &Plan{NodeClaims: []NodeClaim{}, Nodes: []NodePods{}, Removals: p.removals, LowerBound: p.lowerBound(), Warnings: slices.Concat(p.cluster.warnings, p.typeWarnings())}
	if plan.NotPlaced, err = p.whyNotPlaced(ctx); err != nil {
		return nil, err
	}
	totals := &plan.Totals
	for _, t := range sorted(p.nodes, func(a, b *target) int { return cmp.Compare(a.index, b.index) }) {
		if len(t.pods) == 0 {
			continue
		}
		pods, unused := p.describe(t, t.devices, t.node)
		unused.Resources = noderesources.LeftOver(t.node.Status.Allocatable, t.load.Requests)
		plan.Nodes = append(plan.Nodes, NodePods{Name: t.name, Starting: t.starting != nil, Pods: pods, Unused: unused})
		totals.OnNodes += len(pods)
	}
	for _, t := range p.nodeClaims {
		claim, err := p.finishNodeClaim(ctx, t)
		if err != nil {
			return nil, err
		}
		plan.NodeClaims = append(plan.NodeClaims, claim)
		totals.OnNodeClaims += len(claim.Pods)
	}
	totals.NotPlaced, totals.NodeClaims = len(plan.NotPlaced), len(plan.NodeClaims)
	totals.Pods = totals.OnNodes + totals.OnNodeClaims + totals.NotPlaced
	if price, unknown := priceOf(plan.NodeClaims); unknown == 0 && totals.NodeClaims > 0 {
		totals.Price = &price
	} else {
		plan.LowerBound.Price = 0
	}
	return plan, nil
}

func (p *planner) finishNodeClaim(ctx context.Context, t *target) (NodeClaim, error) {
	node, required, err := p.chooseLabels(ctx, t)
	if err != nil {
		return NodeClaim{}, err
	}
	first := t.options[0]
	claim := NodeClaim{
		Name: t.name, InstanceType: first.instanceType.Name, Pool: first.pool().Name, Price: first.offering.Price, Reservation: first.offering.Reservation,
		Labels: node.Labels, RequiredLabels: required, Taints: first.instanceType.Taints, Requests: t.load.Requests,
	}
	t.held = first.daemons.held
	claim.Pods, claim.Unused = p.describe(t, first.hardware.devices, node)
	claim.Unused.Resources = noderesources.LeftOver(first.room, t.load.Requests)
	survives, replaces := map[string]bool{}, map[string]bool{}
	for _, o := range t.options {
		if !survives[o.instanceType.Name] {
			survives[o.instanceType.Name] = true
			claim.Survivors = append(claim.Survivors, Survivor{InstanceType: o.instanceType.Name, Price: o.offering.Price})
		}
		if !replaces[o.instanceType.Name] && canReplace(o, first) {
			replaces[o.instanceType.Name] = true
			claim.Fallbacks = append(claim.Fallbacks, o.instanceType.Name)
		}
	}
	claim.Leeway = leewayOf(t.options)
	p.alloc.Forget(t.name)
	return claim, nil
}

// describe says which devices the pods of a target get on a node, and which are left.
func (p *planner) describe(t *target, s *deviceset.Set, node *corev1.Node) ([]Pod, Unused) {
	var claims []allocator.ClaimAllocation
	for _, a := range p.alloc.Alternatives(t.name, t.alternative()) {
		if matches, err := corehelpers.MatchNodeSelectorTerms(node, selectorOf(a.Requirements)); claims == nil || err == nil && matches {
			claims = a.Claims
		}
	}
	unused := unusedOf(s, s.Hold(append(heldBy(claims), t.held...)))
	var pods []Pod
	for _, placed := range t.pods {
		pod := Pod{Namespace: placed.pod.name.Namespace, Name: placed.pod.name.Name, Unlike: slices.Contains(placed.unlike, t.alternative())}
		pod.Claims, claims = describeClaims(claims[:len(placed.claims)], s, p.cluster.networkDevices), claims[len(placed.claims):]
		for _, claim := range placed.pod.claims {
			if !slices.Contains(placed.claims, podclaims.NameOf(claim)) {
				pod.Allocated = append(pod.Allocated, claim.Name)
			}
		}
		pods = append(pods, pod)
	}
	return pods, unused
}

// describeClaims says what claims get from a node's own devices and from the cluster's.
func describeClaims(claims []allocator.ClaimAllocation, own, cluster *deviceset.Set) []Claim {
	var result []Claim
	for _, c := range claims {
		claim := Claim{Name: c.Claim.Name, Devices: []Device{}}
		for _, d := range c.Devices {
			device := Device{
				Request: d.Request, Driver: d.Device.Driver.String(), Pool: d.Device.Pool.String(), Device: d.Device.Device.String(),
				Template: d.Template, AdminAccess: d.AdminAccess, Consumed: d.Consumed,
			}
			published := own.Find(d.Device)
			if published == nil {
				published = cluster.Find(d.Device)
			}
			if published != nil {
				device.Kind = deviceset.KindOf(device.Driver, published)
				device.Share = d.Consumed != nil && deviceset.Share(published, d.Consumed) < 1
				device.Replicas = deviceset.ReplicasOf(published)
			}
			claim.Devices = append(claim.Devices, device)
		}
		result = append(result, claim)
	}
	return result
}

func heldBy(claims []allocator.ClaimAllocation) []deviceset.Held {
	var all []deviceset.Held
	for _, c := range claims {
		all = append(all, heldOf(c.Devices)...)
	}
	return all
}

func heldOf(devices []allocator.DeviceAllocation) (all []deviceset.Held) {
	for _, d := range devices {
		if !d.AdminAccess {
			all = append(all, deviceset.Held{ID: d.Device, Consumed: d.Consumed})
		}
	}
	return all
}
