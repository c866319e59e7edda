// Package topology knows what pods require of each other's placement: topology spread, pod affinity and
// anti-affinity. For existing nodes it gives the same answers as kube-scheduler's PodTopologySpread and
// InterPodAffinity plugins. It knows nothing of devices, resources or instance types.
package topology

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	corehelpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"
)

// Host is a node or a node claim. Its fields may change between calls.
type Host struct {
	// Node has the labels and taints that are certain.
	Node *corev1.Node
	// Planned says that it will have whatever other labels its pods select.
	Planned bool
	// Gone hosts do not count, nor do their pods.
	Gone bool
	pods []*Pod
}

// Cluster tracks where pods are. It is not safe for concurrent use.
type Cluster struct {
	namespaces map[string]labels.Set
	hosts      []*Host
	// selected counts the pods that terms select, and repelling counts the pods that have an
	// anti-affinity term. Replicas have equal terms, so both maps stay small.
	selected, repelling map[string]*tally
}

type tally struct {
	terms []term
	pods  map[*Host]int
}

// New returns a cluster without hosts.
func New(namespaces []*corev1.Namespace) *Cluster {
	c := &Cluster{namespaces: map[string]labels.Set{}, selected: map[string]*tally{}, repelling: map[string]*tally{}}
	for _, n := range namespaces {
		c.namespaces[n.Name] = labels.Merge(n.Labels, labels.Set{corev1.LabelMetadataName: n.Name})
	}
	return c
}

// AddHost adds a host without pods.
func (c *Cluster) AddHost(h *Host) { c.hosts = append(c.hosts, h) }

// Expect announces a pod that is yet to be placed, so that Place can tell which pods affect it.
func (c *Cluster) Expect(p *Pod) {
	for _, s := range p.spread {
		c.tally(s.term)
	}
	for _, t := range p.anti {
		c.tally(t)
	}
	if len(p.affinity) > 0 {
		c.tally(p.affinity...)
	}
}

// Place puts a pod on a host, and says whether an expected pod counts it.
func (c *Cluster) Place(p *Pod, h *Host) (counted bool) {
	h.pods = append(h.pods, p)
	return c.count(p, h, 1)
}

// Remove undoes Place.
func (c *Cluster) Remove(p *Pod, h *Host) {
	h.pods = slices.DeleteFunc(h.pods, func(other *Pod) bool { return other == p })
	c.count(p, h, -1)
}

func (c *Cluster) count(p *Pod, h *Host, by int) (counted bool) {
	for _, t := range c.selected {
		if c.selects(t.terms, p) {
			t.pods[h] += by
			counted = true
		}
	}
	for _, t := range p.anti {
		if c.repelling[t.id] == nil {
			c.repelling[t.id] = &tally{terms: []term{t}, pods: map[*Host]int{}}
		}
		c.repelling[t.id].pods[h] += by
	}
	return counted
}

// selects says whether all terms select a pod.
func (c *Cluster) selects(terms []term, p *Pod) bool {
	if c.namespaces[p.Namespace] == nil {
		c.namespaces[p.Namespace] = labels.Set{corev1.LabelMetadataName: p.Namespace}
	}
	for _, t := range terms {
		inScope := slices.Contains(t.namespaces, p.Namespace) || t.namespaceLabels.Matches(c.namespaces[p.Namespace])
		if !inScope || t.running && p.DeletionTimestamp != nil || !t.pods.Matches(labels.Set(p.Labels)) {
			return false
		}
	}
	return true
}

// tally counts the pods that all terms select, from now on.
func (c *Cluster) tally(terms ...term) *tally {
	id := ""
	for _, t := range terms {
		id += t.id
	}
	if c.selected[id] == nil {
		c.selected[id] = &tally{terms: terms, pods: map[*Host]int{}}
		for _, h := range c.hosts {
			for _, p := range h.pods {
				if c.selects(terms, p) {
					c.selected[id].pods[h]++
				}
			}
		}
	}
	return c.selected[id]
}

// domains are the values of a label where there are pods.
func (t *tally) domains(key string) map[string]bool {
	domains := map[string]bool{}
	for h, pods := range t.pods {
		if value, has := h.Node.Labels[key]; has && pods > 0 && !h.Gone {
			domains[value] = true
		}
	}
	return domains
}

// Filter says where one pod may go, until another is placed. It is empty if anywhere will do.
type Filter []check

type check struct {
	key, what string
	// optional lets nodes without the label pass.
	optional bool
	allows   func(domain string, planned bool) bool
	refusal  string
}

// Refusal says why the pod may not go to a node with these labels, empty if it may. nodeClaim is
// the name of a node that is only planned, which is also its hostname.
func (f Filter) Refusal(labels map[string]string, nodeClaim string) string {
	for _, c := range f {
		domain, has := labels[c.key]
		if nodeClaim != "" && c.key == corev1.LabelHostname {
			domain, has = nodeClaim, true
		}
		switch {
		case !has && !c.optional:
			return fmt.Sprintf("it has no label %s, which the pod's %s needs", c.key, c.what)
		case has && !c.allows(domain, nodeClaim != ""):
			return c.refusal
		}
	}
	return ""
}

// Filter prepares the answers for a pod. possible are nodes that could be made for it. When a
// planned node is checked, their domains count as empty ones, or the first zone would get all pods.
func (c *Cluster) Filter(p *Pod, possible []*corev1.Node) Filter {
	var f Filter
	for _, s := range p.spread {
		f = append(f, c.spreadCheck(p, s, possible))
	}
	// The first of a set of pods that attract each other may go anywhere.
	first := len(p.affinity) > 0 && c.selects(p.affinity, p)
	for _, t := range p.affinity {
		wanted := c.tally(p.affinity...).domains(t.key)
		first = first && len(wanted) == 0
		f = append(f, check{
			key: t.key, what: "affinity", allows: func(domain string, _ bool) bool { return first || wanted[domain] },
			refusal: fmt.Sprintf("pod affinity: no pod with %s has its %s", t.pods, t.key),
		})
	}
	avoid := func(t *tally, refusal string) {
		key := t.terms[0].key
		taken := t.domains(key)
		f = append(f, check{key: key, optional: true, refusal: refusal + key, allows: func(domain string, _ bool) bool { return !taken[domain] }})
	}
	for _, t := range p.anti {
		avoid(c.tally(t), fmt.Sprintf("pod anti-affinity: a pod with %s has its ", t.pods))
	}
	for _, id := range slices.Sorted(maps.Keys(c.repelling)) {
		if t := c.repelling[id]; c.selects(t.terms, p) {
			avoid(t, "the anti-affinity of another pod keeps this one from its ")
		}
	}
	return f
}

func (c *Cluster) spreadCheck(p *Pod, s spread, possible []*corev1.Node) check {
	selected, affinity := c.tally(s.term), nodeaffinity.GetRequiredNodeAffinity(p.Pod)
	counts := map[string]int{}
	for _, h := range c.hosts {
		pods := selected.pods[h]
		if s.pods.Empty() {
			pods = 0 // as in kube-scheduler
		}
		if !h.Gone && (h.Planned && pods > 0 || s.includes(p, affinity, h.Node)) {
			counts[h.Node.Labels[s.key]] += pods
		}
	}
	least := func() int {
		if len(counts) < max(1, int(ptr.Deref(s.MinDomains, 1))) {
			return 0
		}
		return slices.Min(slices.Collect(maps.Values(counts)))
	}
	now := least()
	for _, node := range possible {
		if domain, has := node.Labels[s.key]; has {
			counts[domain] += 0
		}
	}
	later, room := least(), int(s.MaxSkew)
	if s.pods.Matches(labels.Set(p.Labels)) {
		room--
	}
	return check{
		key: s.key, what: "topology spread", refusal: fmt.Sprintf("topology spread: the skew by %s would be more than %d", s.key, s.MaxSkew),
		allows: func(domain string, planned bool) bool {
			if planned {
				return counts[domain]-later <= room
			}
			return counts[domain]-now <= room
		},
	}
}

// includes says whether a node counts for a constraint (nodeAffinityPolicy, nodeTaintsPolicy).
func (s spread) includes(p *Pod, affinity nodeaffinity.RequiredNodeAffinity, node *corev1.Node) bool {
	for _, other := range p.spread {
		if _, has := node.Labels[other.key]; !has {
			return false
		}
	}
	const honor, ignore = corev1.NodeInclusionPolicyHonor, corev1.NodeInclusionPolicyIgnore
	if ptr.Deref(s.NodeAffinityPolicy, honor) == honor {
		if matches, err := affinity.Match(node); err != nil || !matches {
			return false
		}
	}
	return ptr.Deref(s.NodeTaintsPolicy, ignore) == ignore || Untolerated(p.Pod, node.Spec.Taints) == nil
}

// Untolerated is a taint that keeps a pod from being scheduled on a node, nil if there is none.
func Untolerated(pod *corev1.Pod, taints []corev1.Taint) *corev1.Taint {
	for i := range taints {
		t := &taints[i]
		if t.Effect != corev1.TaintEffectPreferNoSchedule && !corehelpers.TolerationsTolerateTaint(klog.Logger{}, pod.Spec.Tolerations, t, false) {
			return t
		}
	}
	return nil
}
