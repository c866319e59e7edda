package topology

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Role is equal for pods that have the same rules and that the same rules select, whatever other
// labels they have. Each part is empty if no such rule concerns the pod.
type Role struct {
	// OnHosts stands for the rules by host name, and InDomains for those by other labels.
	OnHosts, InDomains string
}

// Role returns the role of a pod among the expected and the placed ones.
func (c *Cluster) Role(p *Pod) Role {
	var onHosts, inDomains []string
	add := func(key, rule string) {
		if key == corev1.LabelHostname {
			onHosts = append(onHosts, rule)
		} else {
			inDomains = append(inDomains, rule)
		}
	}
	for _, t := range slices.Concat(c.selecting(&c.selected, p), c.selecting(&c.repelling, p)) {
		for _, term := range t.terms {
			add(term.key, t.id)
		}
	}
	for _, s := range p.spread {
		add(s.key, fmt.Sprint("spread ", s.MaxSkew, s.id))
	}
	for _, t := range p.affinity {
		add(t.key, "affinity "+t.id)
	}
	for _, t := range p.anti {
		add(t.key, "anti "+t.id)
	}
	slices.Sort(onHosts)
	slices.Sort(inDomains)
	return Role{strings.Join(onHosts, "\n"), strings.Join(inDomains, "\n")}
}

// Counts says whether the rules of an expected pod select a pod.
func (c *Cluster) Counts(p *Pod) bool { return len(c.selecting(&c.selected, p)) > 0 }

// Attracts says whether the affinity of a pod selects another.
func (c *Cluster) Attracts(p, other *Pod) bool { return p.Attracted() && c.selects(p.affinity, other) }

// Repels says whether the anti-affinity of a pod selects another.
func (c *Cluster) Repels(p, other *Pod) bool {
	for i := range p.anti {
		if c.selects(p.anti[i:i+1], other) {
			return true
		}
	}
	return false
}

// AttractedBy says whether the pod has an affinity for other pods by a label.
func (p *Pod) AttractedBy(key string) bool {
	return slices.ContainsFunc(p.affinity, func(t term) bool { return t.key == key })
}
