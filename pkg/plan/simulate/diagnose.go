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
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/survey"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// diagnoser finds out what keeps one pod off each place ([Options.Diagnose]).
type diagnoser struct {
	*planner
	pod    *currentPod
	result *diagnosis.Pod
	// positions say where in result.Requests each request of a claim, or each alternative, is.
	positions map[requestName]position
}

// requestName is as in an [allocator.Examination].
type requestName struct{ claim, request string }

type position struct{ request, alternative int }

// diagnose returns nil unless the options ask for it.
func (p *planner) diagnose(ctx context.Context, q *currentPod) (*diagnosis.Pod, error) {
	settings := &p.cluster.settings
	if !settings.Diagnose && !settings.DiagnoseInstanceTypes {
		return nil, nil
	}
	d := &diagnoser{planner: p, pod: q, result: &diagnosis.Pod{}, positions: map[requestName]position{}}
	if class := d.readRequests(); class != "" {
		return &diagnosis.Pod{Problem: fmt.Sprintf("DeviceClass %s does not exist: `kubectl get deviceclasses` lists those that do", class)}, nil
	}
	if settings.Diagnose {
		for _, t := range p.nodes {
			obstacle, err := d.onNode(ctx, t)
			if err != nil {
				return nil, err
			}
			d.result.Nodes = append(d.result.Nodes, diagnosis.Place{Name: t.name, Obstacle: obstacle})
		}
	}
	return d.result, d.onInstanceTypes(ctx)
}

// readRequests notes what the pod asks for, and returns the name of a class that is missing.
func (d *diagnoser) readRequests() (missing string) {
	claims, requests := d.pod.claimsOn(nil, d.cluster.claims)
	d.result.Extended = maps.Clone(requests)
	maps.DeleteFunc(d.result.Extended, func(name corev1.ResourceName, amount resource.Quantity) bool {
		return !noderesources.IsExtended(name) || amount.IsZero()
	})
	for _, claim := range claims {
		if !d.isOpen(claim) {
			continue
		}
		for i := range claim.Spec.Devices.Requests {
			request := d.readRequest(claim, &claim.Spec.Devices.Requests[i])
			for _, a := range request.Alternatives {
				if !slices.ContainsFunc(d.cluster.in.Classes, func(class *resourceapi.DeviceClass) bool { return class.Name == a.Class }) {
					return a.Class
				}
			}
			d.result.Requests = append(d.result.Requests, request)
		}
	}
	return ""
}

func (d *diagnoser) readRequest(claim *resourceapi.ResourceClaim, api *resourceapi.DeviceRequest) (r diagnosis.Request) {
	add := func(name string, a diagnosis.Alternative) {
		for _, c := range claim.Spec.Devices.Constraints {
			attribute := cmp.Or(c.MatchAttribute, c.DistinctAttribute)
			if attribute != nil && (len(c.Requests) == 0 || slices.Contains(c.Requests, api.Name) || slices.Contains(c.Requests, name)) {
				a.Constraints = append(a.Constraints, diagnosis.Constraint{Attribute: *attribute, Distinct: c.MatchAttribute == nil})
			}
		}
		d.positions[requestName{claim.Name, name}] = position{len(d.result.Requests), len(r.Alternatives)}
		r.Alternatives = append(r.Alternatives, a)
	}
	for _, sub := range api.FirstAvailable {
		add(api.Name+"/"+sub.Name, alternativeOf(sub))
	}
	e := api.Exactly
	if e == nil || len(api.FirstAvailable) > 0 {
		return r
	}
	a := alternativeOf(resourceapi.DeviceSubRequest{DeviceClassName: e.DeviceClassName, Selectors: e.Selectors, AllocationMode: e.AllocationMode, Count: e.Count, Capacity: e.Capacity})
	a.AdminAccess = e.AdminAccess != nil && *e.AdminAccess
	add(api.Name, a)
	for _, name := range d.pod.extended {
		if claim == d.pod.extendedClaim && d.cluster.claims.Extended.GetDeviceClass(name).Name == a.Class {
			r.Resource = name
		}
	}
	return r
}

func alternativeOf(api resourceapi.DeviceSubRequest) diagnosis.Alternative {
	a := diagnosis.Alternative{Class: api.DeviceClassName, Seen: map[diagnosis.Model]diagnosis.MatchSet{}}
	if api.AllocationMode != resourceapi.DeviceAllocationModeAll {
		a.Count = int(max(1, api.Count))
	}
	if api.Capacity != nil {
		a.Capacity = api.Capacity.Requests
	}
	for _, selector := range api.Selectors {
		if selector.CEL != nil {
			a.Selectors = append(a.Selectors, selector.CEL.Expression)
		}
	}
	return a
}

// onNode names the most lasting obstacle: devices that the node lacks, then the node itself, then
// what other pods hold.
func (d *diagnoser) onNode(ctx context.Context, t *target) (*diagnosis.Obstacle, error) {
	claims, requests := d.pod.claimsOn(t.node.Status.Allocatable, d.cluster.claims)
	if err := d.readDevices(ctx, t); err != nil {
		return nil, err
	}
	held := d.cluster.nodes[t.index].held
	for _, planned := range d.alloc.Alternatives(t.name, t.alternative()) {
		held = slices.Concat(held, heldBy(planned.Claims))
	}
	s := site{
		on:    allocator.Target{ID: t.name, Node: t.node, InstanceTypes: t.starting, NoReasons: true},
		Place: survey.Place{Devices: t.devices, Held: t.devices.Hold(held)}, node: t, claims: claims,
	}
	devices, err := d.deviceObstacle(ctx, s)
	if err != nil {
		return nil, err
	}
	own := d.nodeObstacle(t, requests)
	switch {
	case devices == nil:
		if own != nil {
			own.Only = d.fitsWithout(own, t, requests)
		}
		return own, nil
	case own == nil:
		return devices, d.findSmaller(ctx, s, devices.Devices)
	case devices.Cause == diagnosis.NoDevices || devices.Cause == diagnosis.NoMatch:
		return devices, nil
	case devices.Cause == diagnosis.InUse && own.Cause == diagnosis.Resources:
		devices.Shortage = own.Shortage
		return devices, nil
	}
	return own, nil
}

// nodeObstacle is [target.refusal] and the rules between pods as a value.
func (d *diagnoser) nodeObstacle(t *target, requests corev1.ResourceList) *diagnosis.Obstacle {
	node, pod := t.node, d.pod
	reason := cmp.Or(t.refusal(pod.podState, requests), pod.filter.Refusal(node.Labels, ""))
	if reason == "" {
		return nil
	}
	other := &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: brief(reason)}
	if len(node.Status.Allocatable) == 0 {
		return other
	}
	extended := maps.Clone(requests)
	maps.DeleteFunc(extended, func(name corev1.ResourceName, _ resource.Quantity) bool { return !noderesources.IsExtended(name) })
	absent := shortage(extended, nil, node.Status.Allocatable, nothingElse)
	cordon := []corev1.Taint{{Key: corev1.TaintNodeUnschedulable, Effect: corev1.TaintEffectNoSchedule}}
	taint := topology.Untolerated(pod.pod, node.Spec.Taints)
	matches, err := pod.affinity.Match(node)
	switch {
	case absent != nil && absent.Shortage.Total.IsZero():
		return absent
	case node.DeletionTimestamp != nil:
		return &diagnosis.Obstacle{Cause: diagnosis.Deleted}
	case node.Spec.Unschedulable && topology.Untolerated(pod.pod, cordon) != nil:
		return &diagnosis.Obstacle{Cause: diagnosis.Cordoned}
	case err == nil && !matches:
		return &diagnosis.Obstacle{Cause: diagnosis.Labels}
	case taint != nil:
		return &diagnosis.Obstacle{Cause: diagnosis.Tainted, Taint: taint.ToString()}
	case err != nil || !pod.reachesVolumes(node):
		return other
	}
	return cmp.Or(shortage(requests, t.load.Requests, node.Status.Allocatable, nothingElse), other)
}

// fitsWithout says whether a node that has the devices would take the pod without a taint, its cordon or
// the pod's selectors. These also decide what rules between pods count, so it is false with such rules.
func (d *diagnoser) fitsWithout(o *diagnosis.Obstacle, t *target, requests corev1.ResourceList) bool {
	pod, changed := *d.pod.podState, target{node: new(*t.node), load: t.load, volumeLimits: t.volumeLimits}
	spec := &changed.node.Spec
	switch o.Cause {
	case diagnosis.Tainted:
		spec.Taints = slices.DeleteFunc(slices.Clone(spec.Taints), func(taint corev1.Taint) bool {
			// Those of Kubernetes say that a node does not work, and are not there to be tolerated.
			return taint.ToString() == o.Taint && !strings.HasPrefix(taint.Key, "node.kubernetes.io/")
		})
	case diagnosis.Cordoned:
		spec.Unschedulable = false
		spec.Taints = slices.DeleteFunc(slices.Clone(spec.Taints), func(taint corev1.Taint) bool { return taint.Key == corev1.TaintNodeUnschedulable })
	case diagnosis.Labels:
		pod.affinity = nodeaffinity.RequiredNodeAffinity{}
	}
	return d.pod.filter.Empty() && changed.refusal(&pod, requests) == ""
}

// shortage is the obstacle of the first resource that is short, nil if none is.
func shortage(requests, used, allocatable corev1.ResourceList, unlimited []corev1.ResourceName) *diagnosis.Obstacle {
	need := noderesources.NeedsOf(requests, used).Lacking(allocatable, unlimited)
	if need == nil {
		return nil
	}
	name := need.Name()
	s := &diagnosis.Shortage{Resource: name, Wanted: requests[name], Total: allocatable[name], Left: allocatable[name].DeepCopy()}
	if s.Left.Sub(used[name]); s.Left.Sign() < 0 {
		s.Left = resource.Quantity{}
	}
	return &diagnosis.Obstacle{Cause: diagnosis.Resources, Shortage: s}
}
