package simulate

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// Resources that are unlimited if allocatable does not list them: on an instance type, and on a
// node.
var (
	unlimited   = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage, corev1.ResourcePods}
	nothingElse []corev1.ResourceName
)

// attempt is a place for a pod that has not been committed yet.
type attempt struct {
	*currentPod
	target *target
	result *allocator.Result
	// options are the node claim's surviving options, in their order.
	options  []*launchOption
	requests corev1.ResourceList
}

// refusals says why a pod does not fit on each option, or on a node (key nil). The map itself is
// nil when the reasons are not needed.
type refusals map[*launchOption]allocator.Dropped

func (r refusals) add(o *launchOption, reason string) {
	if r != nil {
		r[o] = allocator.Dropped{Reason: reason}
	}
}

// try checks whether a pod fits on a target, and returns nil if it does not.
func (p *planner) try(ctx context.Context, q *currentPod, t *target, why refusals) (*attempt, error) {
	if t.node == nil {
		open, affordable := p.openOptions(q, t, why)
		if !affordable && why == nil {
			return nil, nil
		}
		return p.tryOptions(ctx, q, t, open, why)
	}
	claims, requests := q.claimsOn(t.node.Status.Allocatable, p.cluster.claims)
	if why == nil && !q.filter.Allows(t.node.Labels, "") {
		return nil, nil
	}
	if reason := cmp.Or(t.refusal(q.podState, requests), q.filter.Refusal(t.node.Labels, "")); reason != "" {
		why.add(nil, reason)
		return nil, nil
	}
	if err := p.readDevices(ctx, t); err != nil {
		return nil, err
	}
	result, err := p.alloc.Allocate(ctx, allocator.Target{ID: t.name, Node: t.node, InstanceTypes: t.starting, NoReasons: why == nil}, claims)
	if err != nil {
		return nil, fmt.Errorf("place pod %s on node %s: %w", q.name, t.name, err)
	}
	if len(result.Survivors) == 0 {
		if why != nil {
			why[nil] = result.Dropped[0]
		}
		return nil, nil
	}
	return &attempt{currentPod: q, target: t, result: result, requests: requests}, nil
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
		noderesources.NeedsOf(requests, t.load.Requests).Shortage(node.Status.Allocatable, nothingElse),
		noderesources.PortConflict(pod.load.Ports, t.load.Ports), volumes.Refusal(pod.load.Volumes, t.load.Volumes, t.volumeLimits),
	)
}

// openOptions returns the options of a node claim that are available and that the placement of other pods
// allows. affordable says whether one of them is within its budget.
func (p *planner) openOptions(q *currentPod, t *target, why refusals) (open []*launchOption, affordable bool) {
	for _, o := range t.options {
		_, fits := q.class.fractionOf(o)
		if !fits && why == nil {
			continue
		}
		if reason := q.class.exclusion(o); fits && reason != "" && (t.host == nil || !p.cluster.mustFollow(q.podState)) {
			why.add(o, cmp.Or(o.foreign, reason))
			continue
		}
		var residents []*topology.Pod
		if t.host == nil { // Later they are on its host.
			residents = o.daemons.residents
		}
		if why == nil && len(residents) == 0 && !q.filter.Allows(o.node.Labels, t.name) {
			continue // without the cost of putting it in words
		}
		if reason := cmp.Or(p.unavailable(t, o), q.filter.RefusalBeside(o.node.Labels, t.name, residents)); reason != "" {
			why.add(o, reason)
			continue
		}
		open, affordable = append(open, o), affordable || o.price() <= t.budget
	}
	return open, affordable
}

func (p *planner) tryOptions(ctx context.Context, q *currentPod, t *target, options []*launchOption, why refusals) (*attempt, error) {
	claims, requests := q.claimsOn(nil, p.cluster.claims)
	needs, ports := noderesources.NeedsOf(requests, t.load.Requests), noderesources.PortConflict(q.load.Ports, t.load.Ports)
	a := &attempt{currentPod: q, target: t, requests: requests}
	on := allocator.Target{ID: t.name, Selectors: q.selectors, NoReasons: why == nil}
	for _, o := range options {
		if why == nil && needs.Lacking(o.room, unlimited) != nil {
			continue // without the cost of putting it in words
		}
		var unserved string
		if why != nil {
			unserved = unservedResource(requests, o.room)
		}
		reason := cmp.Or(q.untolerated(o.instanceType.Taints), o.labelRefusal(q.selectors), unserved, needs.Shortage(o.room, unlimited), ports, o.daemonRefusal(q.podState, t))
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
	a.options = slices.DeleteFunc(a.options, func(o *launchOption) bool {
		if len(dropped) == 0 || dropped[0].InstanceType != o.Name {
			return false
		}
		if why != nil {
			why[o] = dropped[0]
		}
		if why != nil && t.host == nil && err == nil {
			why[o], err = p.withHint(ctx, dropped[0], o, on, claims)
		}
		dropped = dropped[1:]
		return true
	})
	if err != nil {
		return nil, err
	}
	if len(a.options) == 0 || a.options[0].price() > t.budget {
		return nil, nil
	}
	if first := a.options[0]; len(t.pods) == 0 && first.instanceType.Pool != nil && !usesOwn(placementsOn(a.result, first.Name)[0]) {
		for _, o := range a.options {
			why.add(o, "the pod needs none of its devices")
		}
		return nil, nil
	}
	return a, nil
}

// daemonRefusal checks the pod's ports and volumes, beside those of the option's DaemonSets.
func (o *launchOption) daemonRefusal(pod *podState, t *target) string {
	attached := t.load.Volumes
	if len(pod.load.Volumes) > 0 && len(o.daemons.load.Volumes) > 0 {
		attached = slices.Concat(attached, o.daemons.load.Volumes)
	}
	return cmp.Or(o.daemons.portConflict(pod.load.Ports), volumes.Refusal(pod.load.Volumes, attached, o.instanceType.VolumeLimits))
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
