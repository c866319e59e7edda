package pack

import (
	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// A target only gets fuller, so what it refused once it will refuse again. Each refusal is recorded for
// as many pods as it holds for, and searches pass over the target from then on. None of this changes
// where a pod goes.

const (
	// maxDomains is how many values of a topology label are told apart. Beyond that, and for
	// hostnames, each rule learns about targets one by one.
	maxDomains = 32
)

// targetIndex is the nodes, or the node claims, with what is known about them. Its sets have positions
// in targets.
type targetIndex struct {
	targets []*Target
	planned bool
	all     sieve.Set
	// byClass and byFamily are the targets on which such pods did not fit. They and rooms are valid until
	// forget is called for a target.
	byClass  map[classKey]*sieve.Set
	byFamily map[*podFamily]*sieve.Set
	// rooms are what targets had left when they last refused a pod.
	rooms map[needKind]*sieve.Rooms
	// byRule are the targets that a rule about other pods refused, and domains those among them
	// whose topology label is certain, by key and value.
	byRule  map[topology.Rule]*ruleRefusals
	domains map[string]map[string]*sieve.Set
	labels  *sieve.Labels
	// alike are the targets by signature, with best fit.
	alike map[signature]*sieve.Set
}

// classKey tells apart those pods of a class that may follow others to any instance type.
type classKey struct {
	class   *podClass
	follows bool
}

type ruleRefusals struct {
	version topology.Version
	targets sieve.Set
}

func newTargetIndex(labels *sieve.Labels) *targetIndex {
	return &targetIndex{
		byClass: map[classKey]*sieve.Set{}, byFamily: map[*podFamily]*sieve.Set{}, rooms: map[needKind]*sieve.Rooms{},
		byRule: map[topology.Rule]*ruleRefusals{}, domains: map[string]map[string]*sieve.Set{}, labels: labels,
		alike: map[signature]*sieve.Set{},
	}
}

// entry returns the value for a key, which it makes if there is none.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

func (x *targetIndex) add(t *Target) {
	t.position = len(x.targets)
	x.targets = append(x.targets, t)
	x.all.Add(t.position)
}

// nodeIndex is made on first use, so that a strategy can put the nodes in its order.
func (p *Planner) nodeIndex() *targetIndex {
	if p.indexOfNodes == nil {
		nodes := make([]*corev1.Node, len(p.Nodes))
		for i, t := range p.Nodes {
			nodes[i] = t.Node
		}
		p.indexOfNodes = newTargetIndex(sieve.LabelsOf(nodes))
		for _, t := range p.Nodes {
			p.indexOfNodes.add(t)
			if p.policy == allocator.BestFit {
				t.left = leftOnNode(t)
				p.indexOfNodes.setSignature(t, signatureOfNode(t))
			}
		}
	}
	return p.indexOfNodes
}

func (p *Planner) indexOf(t *Target) *targetIndex {
	if t.Node == nil {
		return p.indexOfClaims
	}
	return p.nodeIndex()
}

// forget is for a target that has more room again. Rules notice by themselves.
func (x *targetIndex) forget(t *Target) {
	for _, refused := range x.byClass {
		refused.Remove(t.position)
	}
	for _, refused := range x.byFamily {
		refused.Remove(t.position)
	}
	for _, rooms := range x.rooms {
		rooms.Forget(t.position)
	}
}

// skipAllBut rules out all targets except those with some names.
func (p *Planner) skipAllBut(scan *sieve.Scan, x *targetIndex, names ...string) {
	var except []*sieve.Set
	for _, name := range names {
		if t := p.byName[name]; t != nil && p.indexOf(t) == x {
			except = append(except, sieve.Of(t.position))
		}
	}
	scan.Skip(&x.all, except...)
}

// skipByLabels rules out targets by the pod's selectors, and by where its claims have their devices.
func (p *Planner) skipByLabels(scan *sieve.Scan, q *CurrentPod, x *targetIndex) {
	for _, claim := range q.Claims {
		// A device that a plan has given to a claim is on one target, unless there are devices that many reach.
		if on, placed := p.Alloc.PlacedOn(podclaims.NameOf(claim)); placed && len(p.Cluster.NetworkDevices.Units) == 0 && certainRequest(claim) != nil {
			p.skipAllBut(scan, x, on)
		}
	}
	x.labels.SkipOthers(scan, p.RequiredValues(q.PodInfo)...)
}

// skipByRules rules out the targets that the placement of other pods is known to forbid.
func (p *Planner) skipByRules(scan *sieve.Scan, q *CurrentPod, x *targetIndex) {
	for i := range q.Filter.Checks {
		check := &q.Filter.Checks[i]
		scan.Skip(x.refusedBy(check))
		for domain, targets := range x.domains[check.Key] {
			if !check.AllowsDomain(domain, x.planned) {
				scan.Skip(targets)
			}
		}
		domains, few := check.OnlyDomains(sieve.MaxLookups)
		switch {
		case few && !x.planned:
			x.labels.SkipOthers(scan, corev1.NodeSelectorRequirement{Key: check.Key, Values: domains})
		case few && check.Key == corev1.LabelHostname:
			p.skipAllBut(scan, x, domains...)
		}
	}
}

// refusedBy returns the targets that a rule is known to refuse. A rule's version changes whenever it may
// allow more than before, and what was known is then dropped.
func (x *targetIndex) refusedBy(check *topology.Check) *sieve.Set {
	known := entry(x.byRule, check.Rule)
	if version := check.Version(x.planned); known.version != version {
		*known = ruleRefusals{version: version}
	}
	return &known.targets
}

// admits says whether the placement of other pods allows some, or all, of what a target may become.
func (x *targetIndex) admits(q *CurrentPod, t *Target) (some, all bool) {
	all = true
	for i := range q.Filter.Checks {
		check := &q.Filter.Checks[i]
		allowed, of := t.allowedBy(check)
		if allowed == 0 {
			x.refusedBy(check).Add(t.position)
			x.learnDomain(t, check.Key)
			return false, false
		}
		all = all && allowed == of
	}
	return true, all
}

// allowedBy counts the different things that a target may become, and those that a check allows.
func (t *Target) allowedBy(check *topology.Check) (allowed, of int) {
	count := func(labels map[string]string, nodeClaim string) {
		of++
		if check.Allows(labels, nodeClaim) {
			allowed++
		}
	}
	switch {
	case t.Node != nil:
		count(t.Node.Labels, "")
	case t.pinned || check.Key == corev1.LabelHostname:
		count(t.Host.Node.Labels, t.Name)
	default:
		for _, o := range t.Options {
			count(o.Node.Labels, t.Name)
		}
	}
	return allowed, of
}

// learnDomain notes a target's value of a topology label, if that is certain.
func (x *targetIndex) learnDomain(t *Target, key string) {
	domain, has := t.Host.Node.Labels[key]
	if t.Node == nil && !t.pinned {
		domain, has = t.Options[0].Node.Labels[key]
		for _, o := range t.Options {
			has = has && o.Node.Labels[key] == domain
		}
	}
	if !has || key == corev1.LabelHostname {
		return
	}
	if x.domains[key] == nil {
		x.domains[key] = map[string]*sieve.Set{}
	}
	if known := x.domains[key]; known[domain] != nil || len(known) < maxDomains {
		entry(known, domain).Add(t.position)
	}
}
