package pack

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// slack is what a target has left.
type slack struct {
	// units counts devices, and resources is the smallest fraction left of any resource.
	units, resources float64
}

func (s slack) less(other slack) bool {
	return cmp.Or(cmp.Compare(s.units, other.units), cmp.Compare(s.resources, other.resources)) < 0
}

// slack is what would be left if the attempt was taken, on the cheapest type that survives.
func (p *Planner) slack(a *Attempt) slack {
	t := a.target
	var allocatable corev1.ResourceList
	held := t.Held
	s, name := t.Devices, t.Alternative()
	if t.Node != nil {
		allocatable = t.Node.Status.Allocatable
	} else {
		s, allocatable, name = a.options[0].Hardware.Devices, a.options[0].Room, a.options[0].Name
		held = a.options[0].Daemons.Held
	}
	// The node's labels are not decided yet; the placements differ little.
	all := slices.Concat(held, snapshot.HeldBy(PlacementsOn(a.Result, name)[0].Claims))
	if before := p.Alloc.Alternatives(t.Name, name); len(before) > 0 {
		all = append(all, snapshot.HeldBy(before[0].Claims)...)
	}
	left := slack{units: s.Left(s.Hold(all)), resources: 1}
	used := noderesources.Plus(t.Load.Requests, a.requests)
	for name, total := range allocatable {
		if !total.IsZero() {
			left.resources = min(left.resources, 1-deviceset.Ratio(used[name], total))
		}
	}
	return left
}
