package diagnose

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

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/pack"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/survey"
	"apportion.dev/apportion/pkg/protocol/drivername"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// diagnoser finds out what keeps one pod off each place ([Options.Diagnose]).
type diagnoser struct {
	*explainer
	pod    *pack.CurrentPod
	result *diagnosis.Pod
	// positions say where in result.Requests each request of a claim, or each alternative, is.
	positions map[requestName]position
}

// requestName is as in an [allocator.Examination].
type requestName struct{ claim, request string }

type position struct{ request, alternative int }

// diagnose returns nil unless the options ask for it.
func (p *explainer) diagnose(ctx context.Context, q *pack.CurrentPod) (*diagnosis.Pod, error) {
	settings := &p.Cluster.Settings
	if !settings.Diagnose && !settings.DiagnoseInstanceTypes {
		return nil, nil
	}
	d := &diagnoser{explainer: p, pod: q, result: &diagnosis.Pod{}, positions: map[requestName]position{}}
	if class := d.readRequests(); class != "" {
		remedy := cmp.Or(drivername.MissingClass(class, p.Cluster.Input.Classes), "`kubectl get deviceclasses` lists those that do")
		return &diagnosis.Pod{Problem: fmt.Sprintf("DeviceClass %s does not exist: %s", class, remedy)}, nil
	}
	if name := d.unknownType(); name != "" {
		return &diagnosis.Pod{Problem: "the catalog has no instance type " + name + ", and no node is of it: correct the name, or describe it in a file of instance types"}, nil
	}
	if settings.Diagnose {
		for _, t := range p.Nodes {
			obstacle, err := d.onNode(ctx, t)
			if err != nil {
				return nil, err
			}
			d.result.Nodes = append(d.result.Nodes, diagnosis.Place{Name: t.Name, Obstacle: obstacle})
		}
	}
	return d.result, d.onInstanceTypes(ctx)
}

// unknownType returns an instance type that the pod selects, if none of those that it selects is known.
func (d *diagnoser) unknownType() string {
	in := d.Cluster.Input
	known := func(name string) bool {
		_, err := catalog.Lookup(name)
		return err == nil || slices.ContainsFunc(in.InstanceTypes, func(it *model.InstanceType) bool {
			return slices.Contains(it.Labels[corev1.LabelInstanceTypeStable], name)
		}) ||
			slices.ContainsFunc(in.Nodes, func(n *corev1.Node) bool { return n.Labels[corev1.LabelInstanceTypeStable] == name })
	}

	for _, selector := range d.pod.Selectors {
		if len(selector.NodeSelectorTerms) != 1 || len(in.InstanceTypes) == 0 {
			continue
		}
		for _, r := range selector.NodeSelectorTerms[0].MatchExpressions {
			ofType := r.Key == corev1.LabelInstanceTypeStable || r.Key == corev1.LabelInstanceType
			if ofType && r.Operator == corev1.NodeSelectorOpIn && !slices.ContainsFunc(r.Values, known) {
				return snapshot.Brief(strings.Join(r.Values, " or "))
			}
		}
	}
	return ""
}

// readRequests notes what the pod asks for, and returns the name of a class that is missing.
func (d *diagnoser) readRequests() (missing string) {
	claims, requests := d.pod.ClaimsOn(nil, d.Cluster.Claims)
	d.result.Extended = maps.Clone(requests)
	maps.DeleteFunc(d.result.Extended, func(name corev1.ResourceName, amount resource.Quantity) bool {
		return !noderesources.IsExtended(name) || amount.IsZero()
	})
	for _, claim := range claims {
		if !d.IsOpen(claim) {
			continue
		}
		for i := range claim.Spec.Devices.Requests {
			request := d.readRequest(claim, &claim.Spec.Devices.Requests[i])
			for _, a := range request.Alternatives {
				if !slices.ContainsFunc(d.Cluster.Input.Classes, func(class *resourceapi.DeviceClass) bool { return class.Name == a.Class }) {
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
		if name := api.Name + "/" + sub.Name; !gpurequest.OnlySpreads(name) {
			add(name, alternativeOf(sub))
		}
	}
	e := api.Exactly
	if e == nil || len(api.FirstAvailable) > 0 {
		return r
	}
	a := alternativeOf(deviceset.Alternatives(api)[0])
	a.AdminAccess = e.AdminAccess != nil && *e.AdminAccess
	add(api.Name, a)
	for _, name := range d.pod.Extended {
		if claim == d.pod.ExtendedClaim && d.Cluster.Claims.Extended.GetDeviceClass(name).Name == a.Class {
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
func (d *diagnoser) onNode(ctx context.Context, t *pack.Target) (*diagnosis.Obstacle, error) {
	claims, requests := d.pod.ClaimsOn(t.Node.Status.Allocatable, d.Cluster.Claims)
	if err := d.WarmUp(ctx, &t.NodeInfo); err != nil {
		return nil, err
	}
	held := t.Held
	for _, planned := range d.Alloc.Alternatives(t.Name, t.Alternative()) {
		held = slices.Concat(held, snapshot.HeldBy(planned.Claims))
	}
	s := site{
		on:    allocator.Target{ID: t.Name, Node: t.Node, InstanceTypes: t.Starting, NoReasons: true},
		Place: survey.NewPlace(t.Devices, held), node: t, claims: claims,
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

// nodeObstacle is the most lasting of what keeps the pod off a node apart from devices, nil if nothing does.
func (d *diagnoser) nodeObstacle(t *pack.Target, requests corev1.ResourceList) *diagnosis.Obstacle {
	all := snapshot.NewFilter(d.pod.PodInfo, requests, t.Load).All(t.Site())
	if len(all) > 0 {
		obstacle := cmp.Or(obstacleOf(all, snapshot.RuleAllocatable, snapshot.RuleOffered, snapshot.RuleDeleted, snapshot.RuleCordon, snapshot.RuleLabels), &all[0].Obstacle)
		if obstacle.Cause == diagnosis.Labels && obstacle.Detail == "" {
			obstacle.Detail = missedLabel(d.pod.Pod, t.Node)
		}
		return obstacle
	}
	if reason := d.pod.Filter.Refusal(t.Node.Labels, ""); reason != "" {
		return &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: snapshot.Brief(reason)}
	}
	return nil
}

// obstacleOf returns the obstacle of the first of some rules that is broken, nil if none is.
func obstacleOf(all []snapshot.Refusal, rules ...snapshot.Rule) *diagnosis.Obstacle {
	for _, rule := range rules {
		if i := slices.IndexFunc(all, func(r snapshot.Refusal) bool { return r.Rule == rule }); i >= 0 {
			return &all[i].Obstacle
		}
	}
	return nil
}

// fitsWithout says whether a node that has the devices would take the pod without a taint, its cordon or
// the pod's selectors. These also decide what rules between pods count, so it is false with such rules.
func (d *diagnoser) fitsWithout(o *diagnosis.Obstacle, t *pack.Target, requests corev1.ResourceList) bool {
	pod, changed := *d.pod.PodInfo, t.Site()
	changed.Node = new(*t.Node)
	spec := &changed.Node.Spec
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
		pod.Affinity = nodeaffinity.RequiredNodeAffinity{}
	}
	return d.pod.Filter.Empty() && snapshot.NewFilter(&pod, requests, t.Load).Allows(changed)
}
