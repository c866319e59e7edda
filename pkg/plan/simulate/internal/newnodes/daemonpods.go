package newnodes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/demand"
	"apportion.dev/apportion/pkg/plan/simulate/internal/model"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// DaemonPods are the pods that DaemonSets have on a new node. Launch options with the same hardware
// and DaemonSets share them.
type DaemonPods struct {
	running []*snapshot.Daemon
	// Residents are those that the rules between pods concern.
	Residents []*topology.Pod
	load      noderesources.Load
	// templates are the hardware's, with what the pods hold; Held and Demand say the same.
	templates []allocator.Template
	Held      []deviceset.Held
	Demand    demand.Demand
	// holders are those that hold devices, and Warnings are for plans that have such a node.
	holders  []string
	Warnings []string
}

type daemonPodsKey struct {
	hardware *snapshot.Hardware
	// daemons has the numbers of the DaemonSets, and the labels if devices depend on them.
	daemons string
}

// onNewNode returns the pods that a node of an option gets. One that finds no devices there stays
// pending, and takes nothing.
func (l *lister) onNewNode(ctx context.Context, o *Option, unknown map[string]bool) (*DaemonPods, error) {
	var wanting []*snapshot.Daemon
	var numbers []int
	for i, d := range l.Daemons {
		if d.RunsOn(o.Node, unknown) {
			wanting, numbers = append(wanting, d), append(numbers, i)
		}
	}
	key := daemonPodsKey{o.Hardware, fmt.Sprint(numbers)}
	if len(wanting) > 0 && len(l.NetworkDevices.Units) > 0 {
		key.daemons += fmt.Sprint(o.Labels)
	}
	if known := l.onNewNodes[key]; known != nil {
		return known, nil
	}
	pods := &DaemonPods{templates: o.Hardware.Templates, Demand: demand.Demand{}}
	on := allocator.Target{ID: snapshot.NewNodeHostname, InstanceTypes: []*allocator.InstanceType{{Name: o.Type.Name, Labels: o.Labels, Templates: pods.templates}}}
	for _, d := range wanting {
		claims, requests := d.ClaimsOn(nil, l.Claims)
		devices, refusal, err := l.placer.Allocate(ctx, d, on, claims)
		if err != nil {
			return nil, err
		}
		if refusal != "" {
			pods.Warnings = append(pods.Warnings, fmt.Sprintf("The pod of DaemonSet %s stays pending on some new nodes: %s", d.Set, strings.ReplaceAll(refusal, "-"+on.ID, "")))
			continue
		}
		pods.running, pods.load = append(pods.running, d), pods.load.With(d.LoadWith(requests))
		if slices.ContainsFunc(devices, func(d allocator.DeviceAllocation) bool { return !d.Template }) {
			pods.Warnings = append(pods.Warnings, fmt.Sprintf("Not taken into account: the devices outside new nodes that DaemonSet %s takes", d.Set))
		}
		if len(devices) > 0 {
			pods.templates, pods.Held = snapshot.Holding(pods.templates, devices), append(pods.Held, snapshot.HeldOf(devices)...)
			pods.holders = append(pods.holders, d.Set.String())
			err := l.Limited(ctx, d.PodInfo, func(ctx context.Context) error {
				pods.Demand.Add(l.estimator.OfClaims(ctx, claims, o.Hardware.Devices), 1)
				return ctx.Err()
			})
			if err != nil {
				return nil, err
			}
		}
	}
	l.placer.Forget(on.ID)
	l.onNewNodes[key] = pods
	return pods, nil
}

// findResidents notes the pods on new nodes that pending pods count, or that repel one of them.
func (l *lister) findResidents(rules *topology.Cluster) {
	matters := map[*snapshot.Daemon]bool{}
	for _, d := range l.Daemons {
		repelled := func(pod *snapshot.PodInfo) bool { return pod.Topology != nil && rules.Repels(d.Topology, pod.Topology) }
		matters[d] = rules.Counts(d.Topology) || d.Topology.Constrained() && slices.ContainsFunc(l.Pending, repelled)
	}
	for _, pods := range l.onNewNodes {
		for _, d := range pods.running {
			if matters[d] {
				pods.Residents = append(pods.Residents, d.Topology)
			}
		}
	}
}

// maxDaemonVariants limits the launch options that one offering in one topology domain is split
// into for the sake of DaemonSets.
const maxDaemonVariants = 32

// daemonKey is a label that DaemonSets select nodes by.
type daemonKey struct {
	key string
	// asked has a value for each case that selectors tell apart, if pods or devices select by the label too.
	asked []string
	// countless says that there are too many cases to list.
	countless bool
}

// daemonKeys returns the labels that DaemonSets select by, in order.
func (l *lister) daemonKeys(selected selection) (keys []daemonKey) {
	requirements := map[string][]corev1.NodeSelectorRequirement{}
	for _, d := range l.Daemons {
		for _, r := range snapshot.RequirementsOf(snapshot.SelectorsOf(d.Pod)) {
			requirements[r.Key] = append(requirements[r.Key], r)
		}
	}
	if len(requirements) == 0 {
		return nil
	}
	const maxRequirements = 8 * maxDaemonVariants
	seen := map[string]bool{}
	l.EachRequirement(func(r corev1.NodeSelectorRequirement) {
		if known := requirements[r.Key]; known != nil && len(known) < maxRequirements && !seen[r.String()] {
			seen[r.String()], requirements[r.Key] = true, append(known, r)
		}
	})
	for _, key := range slices.Sorted(maps.Keys(requirements)) {
		k := daemonKey{key: key}
		if _, asked := selected[key]; asked {
			k.countless = len(requirements[key]) >= maxRequirements
			k.asked = slices.Compact(slices.Sorted(slices.Values(ValuesFor(key, requirements[key]))))
		}
		keys = append(keys, k)
	}
	return keys
}

// splitForDaemons makes sets of labels that each decide which DaemonSets run: one for each value of
// a label that has several, and for a label that pods may ask for, one without it and one for each
// value. unknown are the labels that stay undecided.
func splitForDaemons(it *model.InstanceType, labels map[string][]string, keys []daemonKey) (variants []map[string][]string, unknown map[string]bool) {
	variants, unknown = []map[string][]string{labels}, map[string]bool{}
	for _, k := range keys {
		values, declared := labels[k.key]
		var cases [][]string
		if !declared && len(k.asked) > 0 {
			values, cases = k.asked, [][]string{nil}
		}
		for _, value := range values {
			cases = append(cases, []string{value})
		}
		switch {
		case len(labels[k.key]) == 0 && model.LeavesUnknown(it, k.key), !declared && k.countless, len(variants)*len(cases) > maxDaemonVariants:
			unknown[k.key] = true
		case len(cases) > 1:
			variants = withEach(variants, k.key, cases)
		}
	}
	return variants, unknown
}

// withEach returns a copy of each set of labels for each case of one label.
func withEach(sets []map[string][]string, key string, cases [][]string) (all []map[string][]string) {
	for _, labels := range sets {
		for _, values := range cases {
			one := maps.Clone(labels)
			one[key] = values
			all = append(all, one)
		}
	}
	return all
}
