package topology

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// Role is equal for pods that have the same rules and that the same rules select, whatever other
// labels they have. It is empty for a pod that no rule concerns. byDomains says that one of the rules
// goes by another label than the host name.
func (c *Cluster) Role(p *Pod) (role string, byDomains bool) {
	var parts []string
	keys := p.Keys()
	for _, t := range slices.Concat(c.selecting(&c.selected, p), c.selecting(&c.repelling, p)) {
		parts = append(parts, t.id)
		for _, term := range t.terms {
			keys = append(keys, term.key)
		}
	}
	if len(keys) == 0 {
		return "", false
	}
	slices.Sort(parts)
	for _, s := range p.spread {
		parts = append(parts, fmt.Sprint("spread ", s.id, s.MaxSkew))
	}
	for _, t := range p.affinity {
		parts = append(parts, "affinity "+t.id)
	}
	for _, t := range p.anti {
		parts = append(parts, "anti "+t.id)
	}
	return fmt.Sprintf("%q", parts), slices.ContainsFunc(keys, func(key string) bool { return key != corev1.LabelHostname })
}

// Counts says whether the rules of an expected pod select a pod.
func (c *Cluster) Counts(p *Pod) bool { return len(c.selecting(&c.selected, p)) > 0 }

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
