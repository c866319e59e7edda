package bruteforce

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// node has what the model knows of a node. Memory is in GiB.
type node struct {
	name, zone, product string
	gpus, cpu, memory   int
	policy              devicemodel.Policy
	tainted, cordoned   bool
	// notes say what else is special about it.
	notes []string
}

// ask is what a pod wants of GPUs.
type ask struct {
	// kind is counted, to see what the generator covers.
	kind, detail string
	wants        plantest.Requests
	extended     int
}

// pod has what the model knows of a pod. Memory is in GiB.
type pod struct {
	name, namespace, app string
	// on is nil while it is pending.
	on *node
	ask
	sharedClaim string
	cpu, memory int
	port        bool
	priority    int32
	age         time.Duration
	terminating bool
	// owner and annotation are empty for a pod that may be moved.
	owner, annotation string
	neverPreempts     bool
	tolerates         bool
	zone              string
	// avoids and needs are terms of anti-affinity and affinity.
	avoids, needs term
	// spreads keeps the zones' counts of its app within 1 of each other.
	spreads bool
}

// term selects an app's pods in the same namespace, on the same node or in the same zone.
type term struct{ app, key string }

// annotations have the values that keep a pod in place.
var annotations = map[string]string{"karpenter.sh/do-not-disrupt": "true", "cluster-autoscaler.kubernetes.io/safe-to-evict": "false"}

// world is a cluster twice: as objects, and as the model's values.
type world struct {
	cluster *plantest.Cluster
	nodes   []*node
	pods    []pod
	budgets []plantest.Budget
}

func newWorld(t testing.TB) *world { return &world{cluster: plantest.New(t)} }

func (w *world) clone() *world {
	return &world{cluster: w.cluster.Clone(), nodes: w.nodes, pods: slices.Clone(w.pods), budgets: w.budgets}
}

func (w *world) addNode(n *node) {
	spec := plantest.Node{
		Name: n.name, Product: n.product, GPUs: n.gpus, MIGMode: n.product == plantest.A30, Policy: n.policy,
		CPU: fmt.Sprint(n.cpu), Memory: fmt.Sprintf("%dGi", n.memory), Labels: map[string]string{corev1.LabelTopologyZone: n.zone},
		Edit: func(object *corev1.Node) { object.Spec.Unschedulable = n.cordoned },
	}
	if n.tainted {
		spec.Taints = []corev1.Taint{{Key: "dedicated", Effect: corev1.TaintEffectNoSchedule}}
	}
	w.cluster.AddNode(spec)
	w.nodes = append(w.nodes, n)
}

// addPod adds a pending pod.
func (w *world) addPod(p pod) {
	spec := plantest.Pod{
		Namespace: p.namespace, Name: p.name, Wants: p.wants, ExtendedGPUs: p.extended, SharedClaim: p.sharedClaim,
		CPU: fmt.Sprint(p.cpu), Memory: fmt.Sprintf("%dGi", p.memory), Priority: p.priority, Owner: p.owner,
		Labels: map[string]string{"app": p.app}, Age: p.age, Terminating: p.terminating, Edit: p.edit,
	}
	if p.annotation != "" {
		spec.Annotations = map[string]string{p.annotation: annotations[p.annotation]}
	}
	w.cluster.AddPod(spec)
	w.pods = append(w.pods, p)
}

func (p pod) edit(object *corev1.Pod) {
	spec := &object.Spec
	ofApp := func(app string) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: map[string]string{"app": app}}
	}
	terms := func(t term) []corev1.PodAffinityTerm {
		return []corev1.PodAffinityTerm{{LabelSelector: ofApp(t.app), TopologyKey: t.key}}
	}
	if p.avoids.app != "" {
		spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms(p.avoids)}}
	}
	if p.needs.app != "" {
		spec.Affinity = cmp.Or(spec.Affinity, &corev1.Affinity{})
		spec.Affinity.PodAffinity = &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms(p.needs)}
	}
	if p.spreads {
		spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
			MaxSkew: 1, TopologyKey: corev1.LabelTopologyZone, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: ofApp(p.app),
		}}
	}
	if p.zone != "" {
		spec.NodeSelector = map[string]string{corev1.LabelTopologyZone: p.zone}
	}
	if p.tolerates {
		spec.Tolerations = []corev1.Toleration{{Key: "dedicated", Operator: corev1.TolerationOpExists}}
	}
	if p.port {
		spec.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 8000, HostPort: 8000, Protocol: corev1.ProtocolTCP}}
	}
	if p.neverPreempts {
		spec.PreemptionPolicy = new(corev1.PreemptNever)
	}
}

// pod returns nil if there is none of that name.
func (w *world) pod(name string) *pod {
	if i := slices.IndexFunc(w.pods, func(p pod) bool { return p.name == name }); i >= 0 {
		return &w.pods[i]
	}
	return nil
}

// node returns nil if there is none of that name.
func (w *world) node(name string) *node {
	if i := slices.IndexFunc(w.nodes, func(n *node) bool { return n.name == name }); i >= 0 {
		return w.nodes[i]
	}
	return nil
}

func (w *world) podsThat(match func(pod) bool) []pod {
	return slices.DeleteFunc(slices.Clone(w.pods), func(p pod) bool { return !match(p) })
}

func (w *world) podsOn(n *node) []pod { return w.podsThat(func(p pod) bool { return p.on == n }) }

// without returns the world after some pods have ended.
func (w *world) without(pods ...pod) *world {
	next := w.clone()
	for _, p := range pods {
		next.cluster.Remove(p.name)
		next.pods = slices.DeleteFunc(next.pods, func(other pod) bool { return other.name == p.name })
	}
	return next
}

// replacing returns the world after some pods have ended, with pending replacements of the same names.
func (w *world) replacing(pods ...pod) *world {
	next := w.clone()
	for _, p := range pods {
		next.cluster.Replace(p.name, p.name)
		next.pod(p.name).on = nil
	}
	return next
}

// placing returns the world after a pending pod has started on a node, or nil if it does not fit.
func (w *world) placing(name string, n *node, allowed plantest.Allowed) *world {
	if !w.admits(w.pod(name), n) {
		return nil
	}
	next := w.clone()
	if !next.cluster.Bind(name, n.name, allowed) {
		return nil
	}
	next.pod(name).on = n
	return next
}

func (w *world) fitsSomewhere(name string) bool {
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return w.placing(name, n, nil) != nil })
}

// admits is kube-scheduler's filters, but for devices.
func (w *world) admits(p *pod, n *node) bool {
	if n.cordoned || n.tainted && !p.tolerates || !p.selects(n) {
		return false
	}
	cpu, memory, hasCompany := p.cpu, p.memory, p.needs.app == ""
	for i := range w.pods {
		other := &w.pods[i]
		if other.on == nil {
			continue
		}
		if other.on == n {
			cpu, memory = cpu+other.cpu, memory+other.memory
		}
		if other.on == n && p.port && other.port || p.avoids.joins(p, n, other, other.on) || other.avoids.joins(other, other.on, p, n) {
			return false
		}
		hasCompany = hasCompany || p.needs.joins(p, n, other, other.on)
	}
	return cpu <= n.cpu && memory <= n.memory && hasCompany && (!p.spreads || w.skew(p, n) <= 1)
}

func (p *pod) selects(n *node) bool { return p.zone == "" || p.zone == n.zone }

// joins says whether a term of a pod on one node selects another pod on another.
func (t term) joins(p *pod, on *node, other *pod, otherOn *node) bool {
	return t.app != "" && t.app == other.app && p.namespace == other.namespace && (on == otherOn || t.key == corev1.LabelTopologyZone && on.zone == otherOn.zone)
}

// skew is how many more pods of its app a node's zone would have with a pod than the emptiest zone has.
func (w *world) skew(p *pod, n *node) int {
	count := func(zone string) int {
		return len(w.podsThat(func(other pod) bool {
			return other.on != nil && other.on.zone == zone && other.app == p.app && other.namespace == p.namespace && !other.terminating
		}))
	}
	least := count(n.zone)
	for _, other := range w.nodes {
		if p.selects(other) {
			least = min(least, count(other.zone))
		}
	}
	return count(n.zone) + 1 - least
}

// movable says whether a controller would make a pod again elsewhere, and nobody has forbidden that.
func (p pod) movable() bool { return p.owner == "" && p.annotation == "" && p.sharedClaim == "" }

// budgetsAllow says whether the Eviction API would evict all of these healthy pods. It refuses a pod
// that has two budgets.
func (w *world) budgetsAllow(pods []pod) bool {
	taken := make([]int32, len(w.budgets))
	for _, p := range pods {
		covering := 0
		for i, b := range w.budgets {
			if app, named := b.Labels["app"]; b.Namespace != p.namespace || named && app != p.app {
				continue
			}
			covering++
			taken[i]++
			if covering > 1 || taken[i] > b.Allowed {
				return false
			}
		}
	}
	return true
}

func (w *world) String() string {
	var b strings.Builder
	for _, n := range append(slices.Clone(w.nodes), nil) {
		if n == nil {
			b.WriteString("pending\n")
		} else {
			fmt.Fprintf(&b, "node %s: %d %s, %s, %d CPUs, %dGi %s\n", n.name, n.gpus, n.product, n.zone, n.cpu, n.memory,
				strings.Join(slices.Concat(those(map[string]bool{"tainted": n.tainted, "cordoned": n.cordoned}), n.notes, n.policy.Profiles), ", "))
		}
		for _, p := range w.podsOn(n) {
			fmt.Fprintf(&b, "  %s %v\n", p, w.cluster.Devices(p.name))
		}
	}
	for _, budget := range w.budgets {
		fmt.Fprintf(&b, "budget %+v\n", budget)
	}
	return b.String()
}

func (p pod) String() string {
	special := those(map[string]bool{
		"terminating": p.terminating, "host port": p.port, "never preempts": p.neverPreempts, "tolerates": p.tolerates, "spreads": p.spreads,
		"owner " + p.owner: p.owner != "", p.annotation: p.annotation != "", "claim " + p.sharedClaim: p.sharedClaim != "", "in " + p.zone: p.zone != "",
		fmt.Sprint("avoids ", p.avoids): p.avoids.app != "", fmt.Sprint("needs ", p.needs): p.needs.app != "",
	})
	return fmt.Sprintf("%s/%s of %s: %s %s, %d CPUs, %dGi, priority %d, age %s %s",
		p.namespace, p.name, p.app, p.kind, p.detail, p.cpu, p.memory, p.priority, p.age, strings.Join(special, ", "))
}

// those returns the statements that are true, in order.
func those(statements map[string]bool) (found []string) {
	for statement, holds := range statements {
		if holds {
			found = append(found, statement)
		}
	}
	slices.Sort(found)
	return found
}
