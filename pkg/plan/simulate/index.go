package simulate

import (
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	// maxLookups is how many values of a label a search looks up.
	maxLookups = 64
)

// targetIndex is the nodes, or the node claims, with what is known about them. Its sets have positions
// in targets.
type targetIndex struct {
	targets []*target
	planned bool
	all     sieve.Set
	// byClass and byFamily are the targets on which such pods did not fit.
	byClass  map[classKey]*sieve.Set
	byFamily map[*podFamily]*sieve.Set
	// rooms are what targets had left when they last refused a pod.
	rooms map[needKind]*sieve.Rooms
	// byRule are the targets that a rule about other pods refused, and domains those among them
	// whose topology label is certain, by key and value.
	byRule  map[topology.Rule]*ruleRefusals
	domains map[string]map[string]*sieve.Set
	labels  map[string]*labelIndex
	// alike are the targets by likeness, with best fit.
	alike map[likeness]*sieve.Set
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

// labelIndex knows, for the decided targets, which values a label may have.
type labelIndex struct {
	decided sieve.Set
	byValue map[string]*sieve.Set
}

func newTargetIndex() *targetIndex {
	return &targetIndex{
		byClass: map[classKey]*sieve.Set{}, byFamily: map[*podFamily]*sieve.Set{}, rooms: map[needKind]*sieve.Rooms{},
		byRule: map[topology.Rule]*ruleRefusals{}, domains: map[string]map[string]*sieve.Set{}, labels: map[string]*labelIndex{},
		alike: map[likeness]*sieve.Set{},
	}
}

// entry returns the value for a key, which it makes if there is none.
func entry[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

func (x *targetIndex) add(t *target) {
	t.position = len(x.targets)
	x.targets = append(x.targets, t)
	x.all.Add(t.position)
}

// nodeIndex is made on first use, so that a strategy can put the nodes in its order.
func (p *planner) nodeIndex() *targetIndex {
	if p.indexOfNodes == nil {
		p.indexOfNodes = newTargetIndex()
		for _, t := range p.nodes {
			p.indexOfNodes.add(t)
			if p.policy == allocator.BestFit {
				t.left = leftOnNode(t)
				p.indexOfNodes.setLikeness(t, likenessOfNode(t))
			}
		}
	}
	return p.indexOfNodes
}

func (p *planner) indexOf(t *target) *targetIndex {
	if t.node == nil {
		return p.indexOfClaims
	}
	return p.nodeIndex()
}

// forget is for a target that has more room again. Rules notice by themselves.
func (x *targetIndex) forget(t *target) {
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

// label returns what is known of a label, or of the field metadata.name. For nodes that is all.
func (x *targetIndex) label(key string) *labelIndex {
	if known := x.labels[key]; known != nil {
		return known
	}
	l := &labelIndex{byValue: map[string]*sieve.Set{}}
	x.labels[key] = l
	if x.planned {
		return l
	}
	for i, t := range x.targets {
		l.decided.Add(i)
		if key == nameField {
			entry(l.byValue, t.name).Add(i)
		} else if value, has := t.node.Labels[key]; has {
			entry(l.byValue, value).Add(i)
		}
	}
	return l
}

// nameField stands for a node's name among the keys of labels, none of which has a colon.
const nameField = "field:" + metav1.ObjectNameField

// decide notes what selectors ask of the labels of a node claim.
func (x *targetIndex) decide(t *target, selectors []*corev1.NodeSelector) {
	for _, r := range requiredValues(selectors...) {
		if l := x.label(r.Key); !l.decided.Has(t.position) {
			l.decided.Add(t.position)
			for _, value := range r.Values {
				entry(l.byValue, value).Add(t.position)
			}
		}
	}
}

// requiredValues returns those requirements of selectors that list a few values, one of which a node
// must have.
func requiredValues(selectors ...*corev1.NodeSelector) (all []corev1.NodeSelectorRequirement) {
	for _, selector := range selectors {
		if selector == nil || len(selector.NodeSelectorTerms) != 1 {
			continue
		}
		term := &selector.NodeSelectorTerms[0]
		for _, r := range term.MatchExpressions {
			if r.Operator == corev1.NodeSelectorOpIn && len(r.Values) <= maxLookups {
				all = append(all, r)
			}
		}
		for _, r := range term.MatchFields {
			if r.Operator == corev1.NodeSelectorOpIn && r.Key == metav1.ObjectNameField {
				all = append(all, corev1.NodeSelectorRequirement{Key: nameField, Values: r.Values})
			}
		}
	}
	return all
}

// skipOtherValues rules out the targets on which a label is known to have none of some values.
func (x *targetIndex) skipOtherValues(scan *sieve.Scan, key string, values []string) {
	l := x.label(key)
	var except []*sieve.Set
	for _, value := range values {
		except = append(except, l.byValue[value])
	}
	scan.Skip(&l.decided, except...)
}

// skipAllBut rules out all targets except those with some names.
func (p *planner) skipAllBut(scan *sieve.Scan, x *targetIndex, names ...string) {
	var except []*sieve.Set
	for _, name := range names {
		if t := p.byName[name]; t != nil && p.indexOf(t) == x {
			except = append(except, sieve.Of(t.position))
		}
	}
	scan.Skip(&x.all, except...)
}

// isOpen says whether a claim has yet to get its devices.
func (p *planner) isOpen(claim *resourceapi.ResourceClaim) bool {
	_, placed := p.alloc.PlacedOn(podclaims.NameOf(claim))
	return !placed && (claim.Status.Allocation == nil || allocator.Departs(claim, p.cluster.departing))
}

// skipByLabels rules out targets by the pod's selectors, and by where its claims have their devices.
func (p *planner) skipByLabels(scan *sieve.Scan, q *currentPod, x *targetIndex) {
	required := requiredValues(q.selectors...)
	for _, claim := range q.claims {
		on, placed := p.alloc.PlacedOn(podclaims.NameOf(claim))
		switch {
		case placed && len(p.cluster.networkDevices.Units) == 0 && certainRequest(claim) != nil:
			p.skipAllBut(scan, x, on)
		case !placed && !p.isOpen(claim):
			required = append(required, requiredValues(claim.Status.Allocation.NodeSelector)...)
		}
	}
	for _, r := range required {
		x.skipOtherValues(scan, r.Key, r.Values)
	}
}

// skipByRules rules out the targets that the placement of other pods is known to forbid.
func (p *planner) skipByRules(scan *sieve.Scan, q *currentPod, x *targetIndex) {
	for i := range q.filter.Checks {
		check := &q.filter.Checks[i]
		scan.Skip(x.refusedBy(check))
		for domain, targets := range x.domains[check.Key] {
			if !check.AllowsDomain(domain, x.planned) {
				scan.Skip(targets)
			}
		}
		domains, few := check.OnlyDomains(maxLookups)
		switch {
		case few && !x.planned:
			x.skipOtherValues(scan, check.Key, domains)
		case few && check.Key == corev1.LabelHostname:
			p.skipAllBut(scan, x, domains...)
		}
	}
}

func (x *targetIndex) refusedBy(check *topology.Check) *sieve.Set {
	known := entry(x.byRule, check.Rule)
	if version := check.Version(x.planned); known.version != version {
		*known = ruleRefusals{version: version}
	}
	return &known.targets
}

// admits says whether the placement of other pods allows some, or all, of what a target may become.
func (x *targetIndex) admits(q *currentPod, t *target) (some, all bool) {
	all = true
	for i := range q.filter.Checks {
		check := &q.filter.Checks[i]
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
func (t *target) allowedBy(check *topology.Check) (allowed, of int) {
	count := func(labels map[string]string, nodeClaim string) {
		of++
		if check.Allows(labels, nodeClaim) {
			allowed++
		}
	}
	switch {
	case t.node != nil:
		count(t.node.Labels, "")
	case t.pinned || check.Key == corev1.LabelHostname:
		count(t.host.Node.Labels, t.name)
	default:
		for _, o := range t.options {
			count(o.node.Labels, t.name)
		}
	}
	return allowed, of
}

// learnDomain notes a target's value of a topology label, if that is certain.
func (x *targetIndex) learnDomain(t *target, key string) {
	domain, has := t.host.Node.Labels[key]
	if t.node == nil && !t.pinned {
		domain, has = t.options[0].node.Labels[key]
		for _, o := range t.options {
			has = has && o.node.Labels[key] == domain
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
