package topology

import (
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// counts has no entry for zero.
type counts[K comparable] map[K]int

func (c counts[K]) add(key K, by int) {
	c[key] += by
	if c[key] == 0 {
		delete(c, key)
	}
}

// tally counts some pods.
type tally struct {
	id    string
	terms []term
	pods  map[*Host]int
	// domains has the pods by the key of each term, and by that label's value.
	domains map[string]counts[string]
	skews   map[*scope]*skew
}

func newTally(id string, terms []term) *tally {
	t := &tally{id: id, terms: terms, pods: map[*Host]int{}, domains: map[string]counts[string]{}}
	for _, term := range terms {
		t.domains[term.key] = counts[string]{}
	}
	return t
}

func (t *tally) count(h *Host, by int) {
	if _, known := t.pods[h]; !known {
		h.tallies = append(h.tallies, t)
	}
	t.pods[h] += by
	t.countInDomains(h, by)
}

func (t *tally) countInDomains(h *Host, by int) {
	if h.Gone {
		return
	}
	for key, domains := range t.domains {
		if domain, has := h.Node.Labels[key]; has {
			domains.add(domain, by)
		}
	}
	for _, s := range t.skews {
		s.count(h, by)
	}
}

// scope is the nodes that count for a spread constraint (nodeAffinityPolicy, nodeTaintsPolicy).
type scope struct {
	// pod and spread are any that have this scope.
	pod      *Pod
	spread   *spread
	affinity nodeaffinity.RequiredNodeAffinity
	// hosts counts them by domain, and users are the skews that have pods in each domain.
	hosts counts[string]
	users map[string]map[*skew]bool
}

func (c *Cluster) scope(p *Pod, of *spread) *scope {
	if known := c.scopes.byID[of.scope]; known != nil {
		return known
	}
	s := &scope{pod: p, spread: of, affinity: nodeaffinity.GetRequiredNodeAffinity(p.Pod), hosts: counts[string]{}, users: map[string]map[*skew]bool{}}
	selector := labels.Everything()
	if of.honorsAffinity() {
		selector = labels.SelectorFromValidatedSet(p.Spec.NodeSelector)
	}
	c.scopes.add(of.scope, s, "", selector)
	for _, h := range c.hosts {
		s.admit(h)
	}
	return s
}

func (s *scope) includes(node *corev1.Node) bool {
	for i := range s.pod.spread {
		if _, has := node.Labels[s.pod.spread[i].key]; !has {
			return false
		}
	}
	if s.spread.honorsAffinity() {
		if matches, err := s.affinity.Match(node); err != nil || !matches {
			return false
		}
	}
	return !s.spread.honorsTaints() || Untolerated(s.pod.Pod, node.Spec.Taints) == nil
}

// admit counts a host if it belongs to the scope.
func (s *scope) admit(h *Host) {
	if !h.Gone && s.includes(h.Node) {
		h.scopes = append(h.scopes, s)
		s.countHost(h, 1)
	}
}

func (s *scope) countHost(h *Host, by int) {
	domain := h.Node.Labels[s.spread.key]
	before := s.hosts[domain]
	s.hosts.add(domain, by)
	if before == 0 || s.hosts[domain] == 0 {
		for user := range s.users[domain] {
			user.inScope += by
		}
	}
}

// skew counts the pods of a tally in the domains of a scope, and on all planned hosts.
type skew struct {
	scope *scope
	pods  counts[string]
	// sizes counts domains by their number of pods.
	sizes counts[int]
	// inScope is how many of the scope's domains have pods.
	inScope int
}

func (c *Cluster) skew(p *Pod, of *spread) *skew {
	t, in := c.tally(of.term), c.scope(p, of)
	if known := t.skews[in]; known != nil {
		return known
	}
	s := &skew{scope: in, pods: counts[string]{}, sizes: counts[int]{}}
	if t.skews == nil {
		t.skews = map[*scope]*skew{}
	}
	t.skews[in] = s
	for h, pods := range t.pods {
		s.count(h, pods)
	}
	return s
}

func (s *skew) count(h *Host, by int) {
	if by == 0 || h.Gone || !h.Planned && !slices.Contains(h.scopes, s.scope) {
		return
	}
	domain, users := h.Node.Labels[s.scope.spread.key], s.scope.users
	before := s.pods[domain]
	s.pods.add(domain, by)
	inScope := min(1, s.scope.hosts[domain])
	if before > 0 {
		s.sizes.add(before, -1)
	} else {
		if users[domain] == nil {
			users[domain] = map[*skew]bool{}
		}
		users[domain][s] = true
		s.inScope += inScope
	}
	if before+by > 0 {
		s.sizes.add(before+by, 1)
	} else {
		delete(users[domain], s)
		s.inScope -= inScope
	}
}

// has says whether a domain counts: it has a host of the scope, or pods.
func (s *skew) has(domain string) bool { return s.scope.hosts[domain] > 0 || s.pods[domain] > 0 }

// empty is how many domains have no pods.
func (s *skew) empty() int { return len(s.scope.hosts) - s.inScope }

// least is the fewest pods in any domain, or 0 if there are fewer than minDomains.
func (s *skew) least(minDomains int) int {
	if s.empty() > 0 || len(s.pods) < max(1, minDomains) {
		return 0
	}
	least := math.MaxInt
	for size := range s.sizes {
		least = min(least, size)
	}
	return least
}

// leastWith is what least would be with more pods in one domain, which may be new.
func (s *skew) leastWith(domain string, more, minDomains int) int {
	own, empty, domains := s.pods[domain], s.empty(), len(s.pods)
	if own == 0 {
		empty, domains = empty-min(1, s.scope.hosts[domain]), domains+1
	}
	if empty > 0 || domains < minDomains {
		return 0
	}
	least := own + more
	for size, n := range s.sizes {
		if size != own || n > 1 {
			least = min(least, size)
		}
	}
	return least
}
