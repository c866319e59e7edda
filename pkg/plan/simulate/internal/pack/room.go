package pack

import (
	"fmt"
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// need is a part of what a pod needs, as numbers that are quick to compare. It lets pods that differ
// in their amounts learn from each other which targets are too full.
type need struct {
	// resources and capacities name the amounts, in this order.
	resources  []corev1.ResourceName
	capacities []resourceapi.QualifiedName
	// device says that it needs a device of the node with the capacities, unless a device plugin
	// offers the resource called plugin.
	device  bool
	plugin  corev1.ResourceName
	kind    needKind
	amounts sieve.Amounts
}

// needKind is equal for needs that differ only in their amounts.
type needKind string

func (p *Planner) needOf(pod *PendingPod) *need {
	if p.Cluster.sharesClaim(pod) { // Then it depends on whether another pod came first.
		return p.currentNeed(pod)
	}
	if pod.class.need == nil {
		pod.class.need = p.currentNeed(pod)
	}
	return pod.class.need
}

func (p *Planner) currentNeed(pod *PendingPod) *need {
	n := &need{}
	for _, name := range slices.Sorted(maps.Keys(pod.Load.Requests)) {
		if request := pod.Load.Requests[name]; request.Sign() > 0 && !slices.Contains(pod.Extended, name) {
			n.resources, n.amounts = append(n.resources, name), append(n.amounts, request.AsApproximateFloat64())
		}
	}
	var request *resourceapi.ExactDeviceRequest
	for _, claim := range pod.Claims {
		if request == nil && p.IsOpen(claim) {
			request = certainRequest(claim)
		}
	}
	if request == nil && len(pod.Extended) == 1 {
		request, n.plugin = certainRequest(pod.ExtendedClaim), pod.Extended[0]
	}
	n.device = request != nil && len(p.Cluster.NetworkDevices.Units) == 0
	if n.device && request.Capacity != nil {
		n.capacities = slices.Sorted(maps.Keys(request.Capacity.Requests))
		for _, name := range n.capacities {
			n.amounts = append(n.amounts, new(request.Capacity.Requests[name]).AsApproximateFloat64())
		}
	}
	n.kind = needKind(fmt.Sprintf("%q %q %t %q", n.resources, n.capacities, n.device, n.plugin))
	return n
}

// certainRequest returns a request that takes at least one device, nil if the claim has none.
func certainRequest(claim *resourceapi.ResourceClaim) *resourceapi.ExactDeviceRequest {
	for _, request := range claim.Spec.Devices.Requests {
		e := request.Exactly
		if e != nil && len(request.FirstAvailable) == 0 && !ptr.Deref(e.AdminAccess, false) && (e.Count > 0 || e.AllocationMode == resourceapi.DeviceAllocationModeAll) {
			return e
		}
	}
	return nil
}

// roomOf is the most that a target can give to needs of one kind. It may overestimate.
func (p *Planner) roomOf(t *Target, n *need) (room sieve.Room) {
	if t.Node != nil {
		capacities, some := slices.Repeat([]float64{math.Inf(1)}, len(n.capacities)), true
		held := t.Held
		if t.Starting != nil {
			held = nil // Which devices of a template are held is a guess.
		}
		if offered := t.Node.Status.Allocatable[n.plugin]; offered.IsZero() {
			capacities, some = p.capacitiesLeft(t, t.Alternative(), t.Devices, held, n)
		}
		if !some {
			return nil
		}
		return sieve.Room{append(n.resourcesLeft(t.Node.Status.Allocatable, t.Load.Requests, nil), capacities...)}
	}
	type left struct {
		capacities []float64
		some       bool
	}
	// Options with the same templates, which say what DaemonSets hold, have the same devices left.
	byTemplates := map[*allocator.Template]left{}
	for _, o := range t.affordable() {
		var templates *allocator.Template
		if len(o.Templates) > 0 {
			templates = &o.Templates[0]
		}
		l, known := byTemplates[templates]
		if !known {
			l.capacities, l.some = p.capacitiesLeft(t, o.Name, o.Hardware.Devices, o.Daemons.Held, n)
			byTemplates[templates] = l
		}
		if l.some {
			room = room.With(append(n.resourcesLeft(o.Room, t.Load.Requests, o.Site.Unlimited()), l.capacities...))
		}
	}
	return room
}

// affordable are the options of which a node claim needs one.
func (t *Target) affordable() []*newnodes.Option {
	return slices.DeleteFunc(slices.Clone(t.Options), func(o *newnodes.Option) bool { return o.Cost() > t.budget })
}

func (n *need) resourcesLeft(allocatable, used corev1.ResourceList, unlimited []corev1.ResourceName) sieve.Amounts {
	left := make(sieve.Amounts, len(n.resources), len(n.amounts))
	for i, name := range n.resources {
		left[i] = noderesources.AtMostLeft(name, allocatable, used, unlimited)
	}
	return left
}

// capacitiesLeft is [deviceset.Set.Room] for one alternative of a target, with what was held before the plan.
func (p *Planner) capacitiesLeft(t *Target, alternative string, devices *deviceset.Set, held []deviceset.Held, n *need) (most []float64, some bool) {
	if !n.device {
		return nil, true
	}
	if placed := p.Alloc.Alternatives(t.Name, alternative); len(placed) == 1 {
		held = slices.Concat(held, snapshot.HeldBy(placed[0].Claims))
	}
	return devices.Room(devices.Hold(held), n.capacities)
}
