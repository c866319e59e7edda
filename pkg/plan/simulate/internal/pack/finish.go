package pack

import (
	"cmp"
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// Finish settles what node claims become, and writes the plan. It forgets their devices, so the pods
// without a place must have been explained before.
func (p *Planner) Finish(ctx context.Context, notPlaced []model.NotPlaced) (*model.Plan, error) {
	plan := &model.Plan{Policy: p.Cluster.Settings.Policy, NodeClaims: []model.NodeClaim{}, Nodes: []model.NodePods{}, NotPlaced: notPlaced, Removals: p.removals, LowerBound: p.lowerBound(), Warnings: slices.Concat(p.Cluster.Warnings, p.typeWarnings())}
	plan.WithoutDevices = p.withoutDevices
	totals := &plan.Totals
	totals.FirstFitPrice = p.firstFitPrice
	for _, t := range snapshot.Sorted(p.Nodes, func(a, b *Target) int { return cmp.Compare(a.Index, b.Index) }) {
		if len(t.pods) == 0 {
			continue
		}
		pods, unused := p.describe(t, t.Devices, t.Node)
		unused.Resources = noderesources.LeftOver(t.Node.Status.Allocatable, t.Load.Requests)
		plan.Nodes = append(plan.Nodes, model.NodePods{Name: t.Name, Starting: t.Starting != nil, Pods: pods, Unused: unused})
		totals.OnNodes += len(pods)
	}
	for _, t := range p.NodeClaims {
		claim, err := p.finishNodeClaim(ctx, t)
		if err != nil {
			return nil, err
		}
		plan.NodeClaims = append(plan.NodeClaims, claim)
		totals.OnNodeClaims += len(claim.Pods)
	}
	totals.NotPlaced, totals.NodeClaims = len(plan.NotPlaced), len(plan.NodeClaims)
	totals.Pods = totals.OnNodes + totals.OnNodeClaims + totals.NotPlaced + len(plan.WithoutDevices)
	if price, unknown := priceOf(plan.NodeClaims); unknown == 0 && totals.NodeClaims > 0 {
		totals.Price = &price
	} else {
		plan.LowerBound.Price = 0
	}
	return plan, nil
}

func (p *Planner) finishNodeClaim(ctx context.Context, t *Target) (model.NodeClaim, error) {
	node, required, err := p.chooseLabels(ctx, t)
	if err != nil {
		return model.NodeClaim{}, err
	}
	first := t.Options[0]
	claim := model.NodeClaim{
		Name: t.Name, InstanceType: first.Type.Name, Pool: first.Pool().Name, Price: first.Offering.Price, Reservation: first.Offering.Reservation,
		Labels: node.Labels, RequiredLabels: required, Taints: first.Type.Taints, Requests: t.Load.Requests,
	}
	t.Held = first.Daemons.Held
	claim.Pods, claim.Unused = p.describe(t, first.Hardware.Devices, node)
	claim.Unused.Resources = noderesources.LeftOver(first.Room, t.Load.Requests)
	survives, replaces := map[string]bool{}, map[string]bool{}
	for _, o := range t.Options {
		if !survives[o.Type.Name] {
			survives[o.Type.Name] = true
			claim.Survivors = append(claim.Survivors, model.Survivor{InstanceType: o.Type.Name, Price: o.Offering.Price})
		}
		if !replaces[o.Type.Name] && canReplace(o, first) {
			replaces[o.Type.Name] = true
			claim.Fallbacks = append(claim.Fallbacks, o.Type.Name)
		}
	}
	claim.Leeway = leewayOf(t.Options)
	p.Alloc.Forget(t.Name)
	return claim, nil
}

// describe says which devices the pods of a target get on a node, and which are left.
func (p *Planner) describe(t *Target, s *deviceset.Set, node *corev1.Node) ([]model.Pod, model.Unused) {
	var claims []allocator.ClaimAllocation
	for _, a := range p.Alloc.Alternatives(t.Name, t.Alternative()) {
		if matches, err := corehelpers.MatchNodeSelectorTerms(node, selectorOf(a.Requirements)); claims == nil || err == nil && matches {
			claims = a.Claims
		}
	}
	unused := unusedOf(s, s.Hold(append(snapshot.HeldBy(claims), t.Held...)))
	var pods []model.Pod
	for _, placed := range t.pods {
		pod := model.Pod{Namespace: placed.pod.Name.Namespace, Name: placed.pod.Name.Name, Unlike: slices.Contains(placed.unlike, t.Alternative())}
		pod.Claims, claims = snapshot.DescribeClaims(claims[:len(placed.claims)], s, p.Cluster.NetworkDevices), claims[len(placed.claims):]
		for _, claim := range placed.pod.Claims {
			if !slices.Contains(placed.claims, podclaims.NameOf(claim)) {
				pod.Allocated = append(pod.Allocated, claim.Name)
			}
		}
		pods = append(pods, pod)
	}
	return pods, unused
}
