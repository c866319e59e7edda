package simulate

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// commit puts the pod where it was tried.
func (p *planner) commit(a *attempt) error {
	if p.policy != allocator.BestFit {
		return p.reserve(a)
	}
	t, index, left := a.target, p.indexOf(a.target), p.slack(a)
	if err := p.reserve(a); err != nil {
		return err
	}
	t.left, p.comparisons = left, p.comparisons+comparisonsPerPod
	index.setLikeness(t, likenessAfter(t, a))
	return nil
}

// reserve gives the pod all that it takes of its target.
func (p *planner) reserve(a *attempt) error {
	t := a.target
	if err := p.alloc.Commit(a.result); err != nil {
		return fmt.Errorf("place pod %s on %s: %w", a.name, t.name, err)
	}
	opened := t.host == nil
	if opened {
		t.host = &topology.Host{Node: &corev1.Node{}, Planned: true}
		p.topology.AddHost(t.host)
		p.nodeClaims, p.byName[t.name] = append(p.nodeClaims, t), t
		p.indexOfClaims.add(t)
	}
	pod := placedPod{pod: a.podState}
	for _, claim := range a.result.Survivors[0].Placements[0].Claims {
		pod.claims = append(pod.claims, claim.Claim)
	}
	for _, survivor := range a.result.Survivors {
		if survivor.Unlike {
			pod.unlike = append(pod.unlike, survivor.InstanceType)
		}
	}
	for _, claim := range a.claims {
		if newUser(a.pod, claim) {
			p.users[podclaims.NameOf(claim)]++
		}
	}
	t.pods, t.load = append(t.pods, pod), t.load.With(noderesources.Load{Requests: a.requests, Volumes: a.load.Volumes, Ports: a.load.Ports})
	counted := p.topology.Place(a.topology, t.host)
	if t.node != nil {
		return nil
	}
	t.options, t.selectors = a.options, append(t.selectors, a.selectors...)
	p.indexOfClaims.decide(t, a.selectors)
	p.recharge(t)
	if counted || !a.filter.Empty() {
		p.pin(t)
	}
	if opened {
		p.admitDaemons(t)
	}
	return p.narrow(t, a.result)
}

// pin fixes the topology domains of a node claim, as other pods will depend on them.
func (p *planner) pin(t *target) {
	if t.pinned && t.labelsOf == t.options[0] {
		return
	}
	t.labelsOf = t.options[0]
	node := &corev1.Node{Spec: t.labelsOf.node.Spec}
	node.Name, node.Labels = t.name, map[string]string{}
	for key, value := range t.labelsOf.node.Labels {
		if p.cluster.namedKeys.Has(key) || key == corev1.LabelTopologyZone { // The others would only take memory.
			node.Labels[key] = value
		}
	}
	node.Labels[corev1.LabelHostname] = t.name
	p.topology.Relabel(t.host, node)
	t.pinned = true
	p.keepOptions(t, func(o *launchOption) bool {
		return !slices.ContainsFunc(p.cluster.topologyKeys, func(key string) bool { return o.node.Labels[key] != node.Labels[key] })
	})
}

// narrow decides which devices a node claim takes among those that other nodes can reach. While
// that is undecided, the node claim would block every device that it might take.
func (p *planner) narrow(t *target, result *allocator.Result) error {
	if len(p.cluster.networkDevices.Units) == 0 {
		return nil
	}
	chosen := placementsOn(result, t.options[0].Name)[0]
	devices := notOwn(chosen)
	p.keepOptions(t, func(o *launchOption) bool {
		return slices.ContainsFunc(placementsOn(result, o.Name), func(other allocator.Placement) bool { return slices.Equal(notOwn(other), devices) })
	})
	if len(chosen.Requirements) == 0 {
		return nil
	}
	selector := selectorOf(chosen.Requirements)
	t.selectors = append(t.selectors, selector)
	if err := p.alloc.Narrow(t.name, selector); err != nil {
		return err
	}
	p.keepOptions(t, func(o *launchOption) bool { return len(p.alloc.Alternatives(t.name, o.Name)) > 0 })
	return nil
}

func notOwn(placement allocator.Placement) []schedulerapi.DeviceID {
	var devices []schedulerapi.DeviceID
	for _, claim := range placement.Claims {
		for _, d := range claim.Devices {
			if !d.Template && !d.AdminAccess {
				devices = append(devices, d.Device)
			}
		}
	}
	return devices
}

// keepOptions releases the other options of a node claim.
func (p *planner) keepOptions(t *target, good func(*launchOption) bool) {
	var others []string
	t.options = slices.DeleteFunc(t.options, func(o *launchOption) bool {
		if good(o) {
			return false
		}
		others = append(others, o.Name)
		return true
	})
	p.alloc.Release(t.name, others...)
}
