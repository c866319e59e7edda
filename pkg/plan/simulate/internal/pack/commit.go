package pack

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/dynamic-resource-allocation/structured/schedulerapi"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// commit puts the pod where it was tried.
func (p *Planner) commit(a *Attempt) error {
	if p.policy != allocator.BestFit {
		return p.reserve(a)
	}
	t, index, left := a.target, p.indexOf(a.target), p.slack(a)
	if err := p.reserve(a); err != nil {
		return err
	}
	t.left, p.comparisons = left, p.comparisons+comparisonsPerPod
	index.setSignature(t, signatureAfter(t, a))
	return nil
}

// reserve gives the pod all that it takes of its target.
func (p *Planner) reserve(a *Attempt) error {
	t := a.target
	if err := p.Alloc.Commit(a.Result); err != nil {
		return fmt.Errorf("place pod %s on %s: %w", a.Name, t.Name, err)
	}
	opened := t.Host == nil
	if opened {
		t.Host = &topology.Host{Node: &corev1.Node{}, Planned: true}
		p.Topology.AddHost(t.Host)
		p.NodeClaims, p.byName[t.Name] = append(p.NodeClaims, t), t
		p.indexOfClaims.add(t)
	}
	pod := placedPod{pod: a.PendingPod}
	for _, claim := range a.Result.Survivors[0].Placements[0].Claims {
		pod.claims = append(pod.claims, claim.Claim)
	}
	for _, survivor := range a.Result.Survivors {
		if survivor.Unlike {
			pod.unlike = append(pod.unlike, survivor.InstanceType)
		}
	}
	for _, claim := range a.Claims {
		if snapshot.NewUser(a.Pod, claim) {
			p.Users[podclaims.NameOf(claim)]++
		}
	}
	t.pods, t.Load = append(t.pods, pod), t.Load.With(noderesources.Load{Requests: a.requests, Volumes: a.Load.Volumes, Ports: a.Load.Ports})
	counted := p.Topology.Place(a.Topology, t.Host)
	if t.Node != nil {
		return nil
	}
	t.Options, t.selectors = a.options, append(t.selectors, a.Selectors...)
	p.indexOfClaims.labels.Decide(t.position, sieve.RequiredValues(a.Selectors...))
	p.recharge(t)
	if counted || !a.Filter.Empty() {
		p.pin(t)
	}
	if opened {
		p.admitDaemons(t)
	}
	return p.narrow(t, a.Result)
}

// pin fixes the topology domains of a node claim, as other pods will depend on them.
func (p *Planner) pin(t *Target) {
	if t.pinned && t.labelsOf == t.Options[0] {
		return
	}
	t.labelsOf = t.Options[0]
	node := &corev1.Node{Spec: t.labelsOf.Node.Spec}
	node.Name, node.Labels = t.Name, map[string]string{}
	for key, value := range t.labelsOf.Node.Labels {
		if p.Cluster.NamedKeys.Has(key) || key == corev1.LabelTopologyZone { // The others would only take memory.
			node.Labels[key] = value
		}
	}
	node.Labels[corev1.LabelHostname] = t.Name
	p.Topology.Relabel(t.Host, node)
	t.pinned = true
	p.keepOptions(t, func(o *newnodes.Option) bool {
		return !slices.ContainsFunc(p.Cluster.TopologyKeys, func(key string) bool { return o.Node.Labels[key] != node.Labels[key] })
	})
}

// narrow decides which devices a node claim takes among those that other nodes can reach. While
// that is undecided, the node claim would block every device that it might take.
func (p *Planner) narrow(t *Target, result *allocator.Result) error {
	if len(p.Cluster.NetworkDevices.Units) == 0 {
		return nil
	}
	chosen := PlacementsOn(result, t.Options[0].Name)[0]
	devices := notOwn(chosen)
	p.keepOptions(t, func(o *newnodes.Option) bool {
		return slices.ContainsFunc(PlacementsOn(result, o.Name), func(other allocator.Placement) bool { return slices.Equal(notOwn(other), devices) })
	})
	if len(chosen.Requirements) == 0 {
		return nil
	}
	selector := selectorOf(chosen.Requirements)
	t.selectors = append(t.selectors, selector)
	if err := p.Alloc.Narrow(t.Name, selector); err != nil {
		return err
	}
	p.keepOptions(t, func(o *newnodes.Option) bool { return len(p.Alloc.Alternatives(t.Name, o.Name)) > 0 })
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
func (p *Planner) keepOptions(t *Target, good func(*newnodes.Option) bool) {
	var others []string
	t.Options = slices.DeleteFunc(t.Options, func(o *newnodes.Option) bool {
		if good(o) {
			return false
		}
		others = append(others, o.Name)
		return true
	})
	p.Alloc.Release(t.Name, others...)
}

// admitDaemons puts the pods of DaemonSets on a node claim that was just opened, as far as rules
// between pods concern them. It then keeps only the options that have the same ones.
func (p *Planner) admitDaemons(t *Target) {
	if !slices.ContainsFunc(t.Options, func(o *newnodes.Option) bool { return len(o.Daemons.Residents) > 0 }) {
		return
	}
	residents := t.Options[0].Daemons.Residents
	p.keepOptions(t, func(o *newnodes.Option) bool { return slices.Equal(o.Daemons.Residents, residents) })
	if len(residents) > 0 {
		p.pin(t)
	}
	for _, pod := range residents {
		p.Topology.Place(pod, t.Host)
	}
}
