package topology_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/simulate/internal/topology"
)

// ruled is a pod with at most one rule, about the pods of its namespace that have a label.
type ruled struct {
	*topology.Pod
	rule, key, about string
	minDomains       int
}

func randomRuled(t *testing.T, r *rand.Rand) *ruled {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	p := &ruled{rule: pick("", "spread", "spread", "beside", "apart"), key: pick("zone", corev1.LabelHostname), about: pick("x", "y"), minDomains: 1 + r.IntN(3)}
	pod := &corev1.Pod{Namespace: pick("a", "a", "b"), Labels: map[string]string{"app": pick("x", "y")}}
	if r.IntN(3) == 0 {
		pod.Spec.NodeSelector = map[string]string{"disk": "ssd"}
	}
	selector := &metav1.LabelSelector{MatchLabels: map[string]string{"app": p.about}}
	if r.IntN(3) == 0 { // the same pods, by a selector that cannot be looked up
		other := map[string]string{"x": "y", "y": "x"}[p.about]
		selector = &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "app", Operator: metav1.LabelSelectorOpNotIn, Values: []string{other}}}}
	}
	terms := []corev1.PodAffinityTerm{{TopologyKey: p.key, LabelSelector: selector}}
	switch p.rule {
	case "spread":
		pod.Spec.TopologySpreadConstraints = []corev1.TopologySpreadConstraint{{
			MaxSkew: 1, TopologyKey: p.key, WhenUnsatisfiable: corev1.DoNotSchedule, LabelSelector: selector, MinDomains: new(int32(p.minDomains)),
		}}
	case "beside":
		pod.Spec.Affinity = &corev1.Affinity{PodAffinity: &corev1.PodAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms}}
	case "apart":
		pod.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms}}
	}
	var err error
	if p.Pod, err = topology.Parse(pod); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *ruled) selects(other *ruled) bool {
	return p.Namespace == other.Namespace && other.Labels["app"] == p.about
}

// recount says whether a pod may go to a host, by counting all pods as Kubernetes' documentation describes.
func recount(p *ruled, to *topology.Host, hosts map[*topology.Host][]*ruled) bool {
	counts, selected := map[string]int{}, 0
	for h, pods := range hosts {
		domain, has := h.Node.Labels[p.key]
		counted := has && (p.rule != "spread" || p.Spec.NodeSelector == nil || h.Node.Labels["disk"] == "ssd")
		if h.Gone {
			continue
		}
		if counted {
			counts[domain] += 0
		}
		for _, other := range pods {
			if counted && p.selects(other) {
				counts[domain]++
				selected++
			}
			if theirs := h.Node.Labels[other.key]; other.rule == "apart" && other.selects(p) && theirs != "" && theirs == to.Node.Labels[other.key] {
				return false
			}
		}
	}
	domain, has := to.Node.Labels[p.key]
	switch p.rule {
	case "spread":
		least, own := 0, counts[domain]
		if len(counts) >= p.minDomains {
			least = slices.Min(slices.Collect(maps.Values(counts)))
		}
		if p.selects(p) {
			own++
		}
		return has && own-least <= 1
	case "beside":
		return has && (counts[domain] > 0 || selected == 0 && p.selects(p))
	case "apart":
		return !has || counts[domain] == 0
	}
	return true
}

func TestCountsThatAreKeptAgreeWithARecount(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		node := func(name string) *corev1.Node {
			labels := map[string]string{corev1.LabelHostname: name, "zone": fmt.Sprint(r.IntN(3)), "disk": "ssd"}
			delete(labels, []string{"zone", "disk", "disk", "", "", ""}[r.IntN(6)])
			return &corev1.Node{Name: name, Labels: labels}
		}
		c, pods := topology.New(nil), map[*topology.Host][]*ruled{}
		var hosts []*topology.Host
		for step := range 80 {
			if len(hosts) == 0 || r.IntN(10) == 0 {
				h := &topology.Host{Node: node(fmt.Sprint("node-", step))}
				hosts, pods[h] = append(hosts, h), nil
				c.AddHost(h)
			}
			p, h := randomRuled(t, r), hosts[r.IntN(len(hosts))]
			filter := c.Filter(p.Pod, nil)
			for _, to := range hosts {
				if refusal := filter.Refusal(to.Node.Labels, ""); (refusal == "") != recount(p, to, pods) {
					t.Fatalf("seed %d, step %d: %s by %s on %s: refusal %q", seed, step, p.rule, p.key, to.Node.Name, refusal)
				}
			}
			switch n := r.IntN(10); {
			case n == 0:
				c.Relabel(h, node(h.Node.Name))
			case n == 1:
				c.SetGone(h, !h.Gone)
			case n < 4 && len(pods[h]) > 0:
				c.Remove(pods[h][0].Pod, h)
				pods[h] = pods[h][1:]
			default:
				c.Place(p.Pod, h)
				pods[h] = append(pods[h], p)
			}
		}
	}
}
