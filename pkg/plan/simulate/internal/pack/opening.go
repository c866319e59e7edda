package pack

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/newnodes"
	"apportion.dev/apportion/pkg/plan/simulate/internal/snapshot"
)

// openNodeClaim tries a pod on a node claim that is not part of the plan yet.
func (p *Planner) openNodeClaim(ctx context.Context, q *CurrentPod) (*Attempt, error) {
	t := p.NewNodeClaim(q.class.options)
	open, _ := p.openOptions(q, t, nil)
	for len(open) > 0 {
		t.Options, t.budget = p.shortlist(open)
		if found, err := p.Try(ctx, q, t, nil); found != nil || err != nil {
			return found, err
		}
		// The options just tried reach no more of the devices that nodes share.
		open = slices.DeleteFunc(open, func(o *newnodes.Option) bool { return o.Cost() <= t.budget && slices.Contains(t.Options, o) })
	}
	return nil, nil
}

// readTakenNames finds the names of node claims that are also the host name of a node, or that a
// selector mentions. A plan would look as if the selector meant the node claim.
func (c *Cluster) readTakenNames() {
	c.takenNames = map[string]bool{}
	take := func(names ...string) {
		for _, name := range names {
			if strings.HasPrefix(name, "new-") {
				c.takenNames[name] = true
			}
		}
	}
	for _, t := range c.Nodes {
		take(t.Node.Labels[corev1.LabelHostname])
	}
	for _, pod := range c.Pending {
		take(snapshot.NodeNamesIn(pod.Selectors)...)
	}
	c.EachRequirement(func(r corev1.NodeSelectorRequirement) {
		if r.Key == corev1.LabelHostname {
			take(r.Values...)
		}
	})
}
