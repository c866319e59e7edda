package simulate

import (
	"cmp"
	"context"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/survey"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// onInstanceTypes has one result for each instance type: that of an option that fits, or else of the
// first whose labels the pod selects.
func (d *diagnoser) onInstanceTypes(ctx context.Context) error {
	t, why := d.newNodeClaim(d.cluster.options), refusals{}
	found, err := d.try(ctx, d.pod, t, why)
	if err != nil {
		return err
	}
	rank := func(o *launchOption) int {
		switch _, refused := why[o]; {
		case found != nil && !refused:
			return 2
		case o.labelRefusal(d.pod.selectors) == "":
			return 1
		}
		return 0
	}
	best := map[string]*launchOption{}
	for _, o := range t.options {
		if known := best[o.instanceType.Name]; known == nil || rank(o) > rank(known) {
			best[o.instanceType.Name] = o
		}
	}
	for _, o := range t.options {
		if best[o.instanceType.Name] != o {
			continue
		}
		obstacle, err := d.optionDevices(ctx, o, t.name) // also where it fits, to see what the requests select
		if err != nil {
			return err
		}
		if rank(o) == 2 {
			obstacle = nil
		} else if obstacle == nil {
			obstacle = d.optionObstacle(o, why[o])
		}
		d.result.InstanceTypes = append(d.result.InstanceTypes, diagnosis.Place{
			Name: o.instanceType.Name, Obstacle: obstacle, Price: o.offering.Price, LastResort: o.instanceType.LastResort,
		})
	}
	return nil
}

// optionDevices says which devices a new node would lack, nil if none.
func (d *diagnoser) optionDevices(ctx context.Context, o *launchOption, name string) (*diagnosis.Obstacle, error) {
	claims, _ := d.pod.claimsOn(nil, d.cluster.claims)
	s := site{
		on:    allocator.Target{ID: name, Node: o.node, InstanceTypes: []*allocator.InstanceType{&o.InstanceType}, NoReasons: true},
		Place: survey.Place{Devices: o.hardware.devices, Held: o.hardware.devices.Hold(o.daemons.held)}, claims: claims,
	}
	obstacle, err := d.deviceObstacle(ctx, s)
	if obstacle == nil || obstacle.Devices == nil {
		return nil, err
	}
	help, err := d.hintFor(ctx, o, s.on, claims)
	obstacle.Detail = help.plain
	return obstacle, err
}

// optionObstacle is the refusal of an option that has the devices, as a value.
func (d *diagnoser) optionObstacle(o *launchOption, dropped allocator.Dropped) *diagnosis.Obstacle {
	pod := d.pod
	_, requests := pod.claimsOn(nil, d.cluster.claims)
	taint, labels, unserved := topology.Untolerated(pod.pod, o.instanceType.Taints), o.labelRefusal(pod.selectors), unservedResource(requests, o.room)
	switch {
	case dropped.Unknown:
		return &diagnosis.Obstacle{Cause: diagnosis.Undecided}
	case labels != "":
		return &diagnosis.Obstacle{Cause: diagnosis.Labels, Detail: brief(labels)}
	case taint != nil:
		return &diagnosis.Obstacle{Cause: diagnosis.Tainted, Taint: taint.ToString()}
	case unserved != "":
		return &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: brief(unserved)}
	case o.daemons.portConflict(pod.load.Ports) != "": // The planner's words name the DaemonSet.
		return &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: noderesources.PortConflict(pod.load.Ports, o.daemons.load.Ports) + " by a DaemonSet"}
	}
	return cmp.Or(shortage(requests, nil, o.room, unlimited), &diagnosis.Obstacle{Cause: diagnosis.Other, Detail: brief(dropped.Reason)})
}
