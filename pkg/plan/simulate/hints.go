package simulate

import (
	"context"
	"fmt"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// hint is a change to a new node with which claims might be met, and the words for it.
type hint struct {
	changed *allocator.InstanceType
	text    string
}

// hintsFor lists what may keep claims from the devices of an option, apart from its hardware.
func (c *cluster) hintsFor(o *launchOption) (hints []hint) {
	add := func(templates []allocator.Template, text string) {
		hints = append(hints, hint{&allocator.InstanceType{Name: o.Name, Labels: o.Labels, Templates: templates}, text})
	}
	if holders := o.daemons.holders; len(holders) > 0 {
		add(o.hardware.templates, "it would fit but for what DaemonSet "+strings.Join(holders, ", ")+" takes of each node")
	}
	if other := o.instanceType.OtherMIGMode; other != nil {
		text := "it would fit without --mig-mode, which leaves these GPUs only partitions"
		if other.Enabled {
			text = "it would fit with --mig-mode: these GPUs have partitions only if nodes start in MIG mode"
		}
		add(c.hardwareWith(other.Templates).templates, text)
	}
	return hints
}

// withHint adds to the reason why an empty new node has no devices for a pod what would help.
func (p *planner) withHint(ctx context.Context, dropped allocator.Dropped, o *launchOption, on allocator.Target, claims []*resourceapi.ResourceClaim) (allocator.Dropped, error) {
	on.NoReasons = true
	for _, h := range o.hints {
		on.InstanceTypes = []*allocator.InstanceType{h.changed}
		result, err := p.alloc.Allocate(ctx, on, claims)
		if err != nil {
			return dropped, fmt.Errorf("look for what would help on instance type %s: %w", o.instanceType.Name, err)
		}
		if len(result.Survivors) > 0 {
			dropped.Reason += "; " + h.text
			break
		}
	}
	return dropped, nil
}
