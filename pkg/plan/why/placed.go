package why

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/protocol/kubescheduler"
	"apportion.dev/apportion/pkg/protocol/nodepool"
)

// placement says who else decides where a pod runs, so that its owner cannot change its node selector.
type placement struct {
	// kueue points to the pod's Workload. It is empty for a pod that is not Kueue's.
	kueue string
	// pool is the node pool of its team, and poolNodes are the nodes of that pool.
	pool      string
	poolNodes []string
}

func placementOf(pod *corev1.Pod, nodes []*corev1.Node) placement {
	p := placement{kueue: kueueAdvice(pod), pool: nodepool.Of(pod)}
	for _, node := range nodes {
		if p.pool != "" && node.Labels[nodepool.Label] == p.pool {
			p.poolNodes = append(p.poolNodes, node.Name)
		}
	}
	return p
}

func kueueAdvice(pod *corev1.Pod) string {
	if !kubescheduler.OfKueue(pod) || pod.UID == "" {
		return ""
	}

	const group = "kueue.x-k8s.io/pod-group-name"
	job := pod.UID
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil && !kubescheduler.QueuedByKueue(pod) {
		job = owner.UID
	}
	workload := "-l kueue.x-k8s.io/job-uid=" + string(job)
	// A user can write these values, so only a name may become part of a command.
	if name := cmp.Or(pod.Annotations["kueue.x-k8s.io/workload"], pod.Labels[group], pod.Annotations[group]); len(validation.IsDNS1123Subdomain(name)) == 0 {
		workload = name
	}
	return "Kueue decides when and on which nodes it runs, and what is preempted for it. See its Workload: `kubectl describe workloads.kueue.x-k8s.io -n " + pod.Namespace + " " + workload + "`"
}

// poolText is empty for a pod without a pool.
func (p placement) poolText() string {
	if p.pool == "" {
		return ""
	}
	return "It must run in the node pool " + p.pool + ", because its namespace has the label " + nodepool.Label + ", which sets that key in its node selector."
}

// poolAdvice is for a pod that some node's labels keep out.
func (a *Answer) poolAdvice() string {
	byLabels := slices.DeleteFunc(slices.Clone(a.Nodes.Groups), func(g Group) bool { return g.Cause != diagnosis.Labels })
	if a.pool == "" || len(byLabels) == 0 {
		return ""
	}

	switch {
	case len(a.poolNodes) == 0:
		return a.poolText() + " No node is in that pool."
	case len(byLabels) == len(a.Nodes.Groups):
		return a.poolText() + " No node has both that label and the others that the pod requires."
	case slices.ContainsFunc(byLabels, func(g Group) bool { return len(g.OnlyOn) > 0 }):
		return a.poolText() + " Another pool has room, which it could borrow. During a drain, an administrator can let it leave its pool: see docs/guides/quotas.md#drain-a-node-of-a-pool."
	}
	return ""
}

// looserSelectorText advises only on the part of the selectors that the pod's owner can change.
func (a *Answer) looserSelectorText(g Group) string {
	nodes, selector := g.OnlyOn, "its node selector or affinity"
	if a.pool != "" {
		nodes = slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return !slices.Contains(a.poolNodes, node) })
		selector = "the rest of " + selector
	}
	if len(nodes) == 0 || a.kueue != "" {
		return ""
	}
	return "Loosen " + selector + ": it would fit on " + names(nodes, 1, "and", "more nodes") + "."
}
