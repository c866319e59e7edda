package simulate

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/internal/display"
	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/internal/podclaims"
	"apportion.dev/apportion/pkg/plan/simulate/internal/sieve"
)

// DoNotDisrupt is Karpenter's annotation for pods, nodes and NodeClaims that must stay.
const DoNotDisrupt = "karpenter.sh/do-not-disrupt"

// EndsWithNode says whether a pod ends with its node: a DaemonSet pod or a static pod.
func EndsWithNode(pod *corev1.Pod) bool {
	owner := metav1.GetControllerOfNoCopy(pod)
	return owner != nil && (owner.Kind == "DaemonSet" || owner.Kind == "Node")
}

// evicted returns the pod that replaces a running one.
func evicted(pod *corev1.Pod) *corev1.Pod {
	again := *pod
	again.Spec.NodeName = ""
	return &again
}

// drain takes nodes out of the input, and makes their pods pending.
func (c *cluster) drain() error {
	in, names := c.in, c.settings.Drain
	if len(names) == 0 {
		return nil
	}
	for _, name := range names {
		if !slices.ContainsFunc(in.Nodes, func(node *corev1.Node) bool { return node.Name == name }) {
			return fmt.Errorf("there is no node %q to drain", name)
		}
	}
	in.Nodes = slices.DeleteFunc(slices.Clone(in.Nodes), func(node *corev1.Node) bool { return slices.Contains(names, node.Name) })
	in.Pods = slices.Clone(in.Pods)
	var bare []string
	for i, pod := range in.Pods {
		if !slices.Contains(names, pod.Spec.NodeName) {
			continue
		}
		c.departing[pod.UID] = true
		if !EndsWithNode(pod) {
			in.Pods[i] = evicted(pod)
		}
		if Pending(in.Pods[i]) && metav1.GetControllerOfNoCopy(pod) == nil {
			bare = append(bare, podclaims.NameOf(pod).String())
		}
	}
	if len(bare) > 0 {
		c.warnings = append(c.warnings, "No controller will make these pods again after a drain: "+display.Some(bare, 3))
	}
	return nil
}

// consolidate finds nodes with devices whose pods all fit on other existing nodes. It tries the
// nodes with the fewest pods first, and keeps any node on which the plan places pods.
func (p *planner) consolidate(ctx context.Context) error {
	budgets := NewBudgets(p.cluster.in.DisruptionBudgets)
	var starting sieve.Set
	for i, t := range p.nodeIndex().targets {
		if t.starting != nil {
			starting.Add(i)
		}
	}
	for _, t := range sorted(p.nodes, func(a, b *target) int { return cmp.Compare(len(a.running), len(b.running)) }) {
		if len(t.pods) > 0 || len(t.devices.Units) == 0 || t.starting != nil || t.node.DeletionTimestamp != nil || !p.cluster.settings.Consolidate(t.node) {
			continue
		}
		pods, reason := p.cluster.movable(t, budgets)
		removal := Removal{Node: t.name, Reason: brief(reason)}
		if reason == "" {
			if err := p.evacuate(ctx, t, pods, &starting, &removal); err != nil {
				return err
			}
		}
		p.removals = append(p.removals, removal)
	}
	return nil
}

// movable returns the pods that need another place if a node goes, or why the node must stay.
func (c *cluster) movable(t *target, budgets *Budgets) (pods []*podState, reason string) {
	if t.node.Annotations[DoNotDisrupt] == "true" {
		return nil, "it has the annotation " + DoNotDisrupt
	}
	leaving := map[types.UID]bool{}
	for _, pod := range t.running {
		leaving[pod.UID] = true
	}
	for _, pod := range t.running {
		if EndsWithNode(pod.Pod) {
			continue
		}
		state := c.readPod(evicted(pod.Pod))
		if reason := cmp.Or(cmp.Or(mustStay(pod.Pod), budgets.Check(pod.Pod)).String(), state.problem); reason != "" {
			return nil, fmt.Sprintf("pod %s: %s", state.name, reason)
		}
		for i, claim := range state.claims {
			if allocator.Departs(claim, leaving) {
				state.claims[i] = deallocated(claim)
			}
		}
		state.class = c.classOf(state)
		pods = append(pods, state)
	}
	return sorted(pods, func(a, b *podState) int { return comparePods(a.pod, b.pod) }), ""
}

// evacuate moves all pods off a node, or none. They do not go to nodes that are starting.
func (p *planner) evacuate(ctx context.Context, from *target, pods []*podState, starting *sieve.Set, removal *Removal) error {
	alloc, users, before := p.alloc, maps.Clone(p.users), map[*target]target{}
	p.alloc = alloc.Fork()
	p.topology.SetGone(from.host, true)
	for _, pod := range pods {
		var found *attempt
		err := p.cluster.limited(ctx, pod, func(ctx context.Context) (err error) {
			found, err = p.find(ctx, p.current(pod), p.nodeIndex(), starting)
			return err
		})
		if err != nil {
			return err
		}
		if found == nil {
			removal.Reason, removal.Pods = fmt.Sprintf("pod %s fits on no other node", pod.name), nil
			if pod.class.timedOut != "" {
				removal.Reason = fmt.Sprintf("pod %s: %s", pod.name, pod.class.timedOut)
			}
			p.alloc, p.users = alloc, users
			p.topology.SetGone(from.host, false)
			for t, old := range before {
				p.restore(t, old)
			}
			return nil
		}
		if _, saved := before[found.target]; !saved {
			before[found.target] = *found.target
		}
		if err := p.commit(found); err != nil {
			return err
		}
		removal.Pods = append(removal.Pods, Move{Namespace: pod.name.Namespace, Name: pod.name.Name, To: found.target.name})
	}
	return nil
}

func (p *planner) restore(t *target, old target) {
	for _, moved := range t.pods[len(old.pods):] {
		p.topology.Remove(moved.pod.topology, t.host)
	}
	if p.policy == allocator.BestFit {
		p.nodeIndex().setLikeness(t, old.likeness)
	}
	*t = old
	p.nodeIndex().forget(t)
}

// newUser says whether placing a pod adds to the pods for which a claim is reserved.
func newUser(pod *corev1.Pod, claim *resourceapi.ResourceClaim) bool {
	return !slices.ContainsFunc(claim.Status.ReservedFor, func(user resourceapi.ResourceClaimConsumerReference) bool { return user.UID == pod.UID })
}
