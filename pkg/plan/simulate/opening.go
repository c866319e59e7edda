package simulate

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// openNodeClaim tries a pod on a node claim that is not part of the plan yet.
func (p *planner) openNodeClaim(ctx context.Context, q *currentPod) (*attempt, error) {
	t := p.newNodeClaim(q.class.options)
	open, _ := p.openOptions(q, t, nil)
	for len(open) > 0 {
		t.options, t.budget = p.shortlist(open)
		if found, err := p.try(ctx, q, t, nil); found != nil || err != nil {
			return found, err
		}
		// The options just tried reach no more of the devices that nodes share.
		open = slices.DeleteFunc(open, func(o *launchOption) bool { return o.price() <= t.budget && slices.Contains(t.options, o) })
	}
	return nil, nil
}

// readTakenNames finds the names of node claims that are also the host name of a node, or that a
// selector mentions. A plan would look as if the selector meant the node claim.
func (c *cluster) readTakenNames() {
	c.takenNames = map[string]bool{}
	take := func(names ...string) {
		for _, name := range names {
			if strings.HasPrefix(name, "new-") {
				c.takenNames[name] = true
			}
		}
	}
	for _, t := range c.nodes {
		take(t.node.Labels[corev1.LabelHostname])
	}
	for _, pod := range c.pending {
		take(nodeNamesIn(pod.selectors)...)
	}
	c.eachRequirement(func(r corev1.NodeSelectorRequirement) {
		if r.Key == corev1.LabelHostname {
			take(r.Values...)
		}
	})
}
