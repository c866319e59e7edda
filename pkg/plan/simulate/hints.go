package simulate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// hint is a change to a new node with which claims might be met, and the words for it.
type hint struct {
	changed *allocator.InstanceType
	// plain is text without the names of DaemonSets.
	text, plain string
}

// hintsFor lists what may keep claims from the devices of an option, apart from its hardware.
func (c *cluster) hintsFor(o *launchOption) (hints []hint) {
	add := func(templates []allocator.Template, text, plain string) {
		hints = append(hints, hint{&allocator.InstanceType{Name: o.Name, Labels: o.Labels, Templates: templates}, text, plain})
	}
	if holders := o.daemons.holders; len(holders) > 0 {
		add(o.hardware.templates, "it would fit but for what DaemonSet "+strings.Join(holders, ", ")+" takes of each node", "it would fit but for what DaemonSets take of each node")
	}
	if other := o.instanceType.OtherMIGMode; other != nil {
		text := "it would fit without --mig-mode, which leaves these GPUs only partitions"
		if other.Enabled {
			text = "it would fit with --mig-mode: these GPUs have partitions only if nodes start in MIG mode"
		}
		add(c.hardwareWith(other.Templates).templates, text, text)
	}
	return hints
}

// withHint adds to the reason why an empty new node has no devices for a pod what would help.
func (p *planner) withHint(ctx context.Context, dropped allocator.Dropped, o *launchOption, on allocator.Target, claims []*resourceapi.ResourceClaim) (allocator.Dropped, error) {
	h, err := p.hintFor(ctx, o, on, claims)
	if h.text != "" {
		dropped.Reason += "; " + h.text
	}
	return dropped, err
}

// hintFor returns the first hint of an option with which claims are met, the zero value if there is none.
func (p *planner) hintFor(ctx context.Context, o *launchOption, on allocator.Target, claims []*resourceapi.ResourceClaim) (hint, error) {
	on.NoReasons = true
	for _, h := range o.hints {
		on.InstanceTypes = []*allocator.InstanceType{h.changed}
		result, err := p.alloc.Allocate(ctx, on, claims)
		if err != nil {
			return hint{}, fmt.Errorf("look for what would help on instance type %s: %w", o.instanceType.Name, err)
		}
		if len(result.Survivors) > 0 {
			return h, nil
		}
	}
	return hint{}, nil
}

// unservedResource explains a request for one of the device plugin's resources that comes neither from
// a DeviceClass nor from a new node's allocatable; empty if there is none.
func unservedResource(requests, allocatable corev1.ResourceList) string {
	for _, name := range slices.Sorted(maps.Keys(requests)) {
		short, ofPlugin := strings.CutPrefix(string(name), "nvidia.com/")
		if _, listed := allocatable[name]; listed || !ofPlugin || new(requests[name]).IsZero() {
			continue
		}
		wayOut := "add one with this extendedResourceName"
		if profile, isPartition := strings.CutPrefix(short, "mig-"); isPartition {
			wayOut = "add the class that `apportion convert --mig-profiles " + strings.TrimSuffix(profile, ".shared") + "` writes"
		} else if short == "gpu.shared" {
			wayOut = "it needs --sharing-replicas and --sharing-rename, and in a cluster the extended classes"
		}
		return fmt.Sprintf("no DeviceClass serves %s: %s", name, wayOut)
	}
	return ""
}
