package newnodes

import (
	"context"
	"fmt"
	"strings"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Hint is a change to a new node with which claims might be met, and the words for it.
type Hint struct {
	changed *allocator.InstanceType
	// Plain is text without the names of DaemonSets.
	text, Plain string
}

// hintsFor lists what may keep claims from the devices of an option, apart from its hardware.
func (l *lister) hintsFor(o *Option) (hints []Hint) {
	add := func(templates []allocator.Template, text, plain string) {
		hints = append(hints, Hint{&allocator.InstanceType{Name: o.Name, Labels: o.Labels, Templates: templates}, text, plain})
	}
	if holders := o.Daemons.holders; len(holders) > 0 {
		add(o.Hardware.Templates, "it would fit but for what DaemonSet "+strings.Join(holders, ", ")+" takes of each node", "it would fit but for what DaemonSets take of each node")
	}
	if other := o.Type.OtherMIGMode; other != nil {
		text := "it would fit without --mig-mode, which leaves these GPUs only partitions"
		if other.Enabled {
			text = "it would fit with --mig-mode: these GPUs have partitions only if nodes start in MIG mode"
		}
		add(l.HardwareWith(other.Templates).Templates, text, text)
	}
	return hints
}

// WithHint adds to the reason why an empty new node has no devices for a pod what would help.
func (o *Option) WithHint(ctx context.Context, alloc *allocator.Allocator, dropped allocator.Dropped, on allocator.Target, claims []*resourceapi.ResourceClaim) (allocator.Dropped, error) {
	h, err := o.HintFor(ctx, alloc, on, claims)
	if h.text != "" {
		dropped.Reason += "; " + h.text
	}
	return dropped, err
}

// HintFor returns the first hint of an option with which claims are met, the zero value if there is none.
func (o *Option) HintFor(ctx context.Context, alloc *allocator.Allocator, on allocator.Target, claims []*resourceapi.ResourceClaim) (Hint, error) {
	on.NoReasons = true
	for _, h := range o.hints {
		on.InstanceTypes = []*allocator.InstanceType{h.changed}
		result, err := alloc.Allocate(ctx, on, claims)
		if err != nil {
			return Hint{}, fmt.Errorf("look for what would help on instance type %s: %w", o.Type.Name, err)
		}
		if len(result.Survivors) > 0 {
			return h, nil
		}
	}
	return Hint{}, nil
}
