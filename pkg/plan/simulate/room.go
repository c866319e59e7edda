package simulate

import (
	"fmt"
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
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

func (p *planner) needOf(pod *podState) *need {
	if p.cluster.sharesClaim(pod) { // Then it depends on whether another pod came first.
		return p.currentNeed(pod)
	}
	if pod.class.need == nil {
		pod.class.need = p.currentNeed(pod)
	}
	return pod.class.need
}

func (p *planner) currentNeed(pod *podState) *need {
	n := &need{}
	for _, name := range slices.Sorted(maps.Keys(pod.load.Requests)) {
		if request := pod.load.Requests[name]; request.Sign() > 0 && !slices.Contains(pod.extended, name) {
			n.resources, n.amounts = append(n.resources, name), append(n.amounts, request.AsApproximateFloat64())
		}
	}
	var request *resourceapi.ExactDeviceRequest
	for _, claim := range pod.claims {
		if request == nil && p.isOpen(claim) {
			request = certainRequest(claim)
		}
	}
	if request == nil && len(pod.extended) == 1 {
		request, n.plugin = certainRequest(pod.extendedClaim), pod.extended[0]
	}
	n.device = request != nil && len(p.cluster.networkDevices.Units) == 0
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
func (p *planner) roomOf(t *target, n *need) (room sieve.Room) {
	if t.node != nil {
		capacities, some := slices.Repeat([]float64{math.Inf(1)}, len(n.capacities)), true
		held := t.held
		if t.starting != nil {
			held = nil // Which devices of a template are held is a guess.
		}
		if offered := t.node.Status.Allocatable[n.plugin]; offered.IsZero() {
			capacities, some = p.capacitiesLeft(t, t.alternative(), t.devices, held, n)
		}
		if !some {
			return nil
		}
		return sieve.Room{append(n.resourcesLeft(t.node.Status.Allocatable, t.load.Requests, nothingElse), capacities...)}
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
			l.capacities, l.some = p.capacitiesLeft(t, o.Name, o.hardware.devices, o.daemons.held, n)
			byTemplates[templates] = l
		}
		if l.some {
			room = room.With(append(n.resourcesLeft(o.room, t.load.Requests, unlimited), l.capacities...))
		}
	}
	return room
}

// affordable are the options of which a node claim needs one.
func (t *target) affordable() []*launchOption {
	return slices.DeleteFunc(slices.Clone(t.options), func(o *launchOption) bool { return o.price() > t.budget })
}

func (n *need) resourcesLeft(allocatable, used corev1.ResourceList, unlimited []corev1.ResourceName) sieve.Amounts {
	left := make(sieve.Amounts, len(n.resources), len(n.amounts))
	for i, name := range n.resources {
		left[i] = noderesources.AtMostLeft(name, allocatable, used, unlimited)
	}
	return left
}

// capacitiesLeft is [deviceset.Set.Room] for one alternative of a target, with what was held before the plan.
func (p *planner) capacitiesLeft(t *target, alternative string, devices *deviceset.Set, held []deviceset.Held, n *need) (most []float64, some bool) {
	if !n.device {
		return nil, true
	}
	if placed := p.alloc.Alternatives(t.name, alternative); len(placed) == 1 {
		held = slices.Concat(held, heldBy(placed[0].Claims))
	}
	return devices.Room(devices.Hold(held), n.capacities)
}
