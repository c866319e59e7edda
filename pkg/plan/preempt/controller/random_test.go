package controller

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

var runs = flag.Int("runs", 10, `how many random clusters TestRandomTenants runs; "make test-bruteforce" has more`)

// tenants is a world in which random things happen in the first minute.
type tenants struct {
	*world
	random *rand.Rand
	// limits are the namespaces' quotas on GPUs. That of "local" has a volume that is never bound.
	limits map[string]int
	// team has the quotas on GPU memory of the namespace "team".
	team teamQuotas
	// victims are those of each urgent pod, and slowest is the longest grace period.
	victims map[string][]string
	slowest time.Duration
}

func oneOf[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func newTenants(t *testing.T, seed uint64) *tenants {
	r := rand.New(rand.NewPCG(seed, 40))
	w := &tenants{world: newWorld(t), random: r, limits: map[string]int{"capped": r.IntN(4)}, victims: map[string][]string{}}
	w.change = func(in *simulate.Input) {
		addVolume(in, "local")
		in.Quotas = []*corev1.ResourceQuota{quotaOf("capped", w.limits["capped"], w.used(in, "capped"))}
		w.team.addTo(in)
	}
	w.refuses = func(pod *corev1.Pod) bool {
		limit, limited := w.limits[pod.Namespace]
		overDevices := limited && w.used(w.present(), pod.Namespace)+w.specs[pod.Name].ExtendedGPUs > limit
		return len(pod.Spec.Volumes) > 0 || overDevices || w.team.refuses(w.world, pod)
	}
	w.cluster.AddBudget(plantest.Budget{Namespace: "guarded", Name: "guarded", Allowed: r.Int32N(3)})
	nodes, product := []string{"a", "b", "c"}[:1+r.IntN(3)], oneOf(r, plantest.L4, plantest.L4, plantest.L4, plantest.H100)
	kinds := []plantest.Requests{plantest.GPUs(1), plantest.GPUs(1), plantest.GPUs(2), plantest.Share("8Gi"), plantest.Share("16Gi"), plantest.SpreadShare("8Gi")}
	if product == plantest.H100 {
		kinds = append(kinds[:3], plantest.Share("50Gi"), plantest.SpreadShare("30Gi"), plantest.Partition("3g.40gb"))
	}
	gpu := map[string]int64{plantest.L4: l4Memory, plantest.H100: h100Memory}[product]
	w.team = teamQuotas{gpu: gpu, guarantee: oneOf[int64](r, 1, 2, 3, 4) * gpu, loan: r.Int64N(3) * gpu}
	for _, node := range nodes {
		w.addNode(plantest.Node{Name: node, Product: product, GPUs: 2 + r.IntN(3)})
	}
	for _, node := range nodes {
		w.fill(node, kinds)
	}
	for i := range 1 + r.IntN(5) {
		pod := plantest.Pod{Namespace: oneOf(r, "prod", "prod", "prod", "team", "team", "team", "capped", "local"), Name: fmt.Sprint("u", i), Priority: oneOf[int32](r, 500, 1000, 1000, 2000)}
		if pod.Wants = oneOf(r, kinds...); pod.Namespace == "capped" {
			pod.Wants, pod.ExtendedGPUs = nil, 1+r.IntN(2)
		} else if pod.Namespace == "local" {
			pod.Edit = withVolume
		}
		w.sometime(func() { w.add(pod) })
	}
	for i := range 6 {
		pod := plantest.Pod{Name: fmt.Sprint("agent", i), Edit: onlyOn(oneOf(r, nodes...))}
		w.sometime(func() { w.add(pod) })
	}
	for range r.IntN(3) {
		downtime := time.Duration(1+r.IntN(40)) * time.Second
		w.sometime(func() { w.kill(downtime) })
	}
	w.intercept = w.noteEviction
	return w
}

func (w *tenants) sometime(do func()) { w.after(time.Duration(w.random.IntN(240))*tick, do) }

func (w *tenants) used(in *simulate.Input, namespace string) (gpus int) {
	for _, pod := range in.Pods {
		if pod.Namespace == namespace && pod.Spec.NodeName != "" {
			gpus += w.specs[pod.Name].ExtendedGPUs
		}
	}
	return gpus
}

// fill runs pods of low priority on a node, until it is full or nearly so.
func (w *tenants) fill(node string, kinds []plantest.Requests) {
	r := w.random
	for i := range 8 {
		seconds, tolerant := oneOf[int64](r, 1, 1, 5, 5, 5, 30, 30, 30, 90), r.IntN(8) == 0
		if r.IntN(25) == 0 {
			seconds = 700
		}
		pod := plantest.Pod{
			Namespace: oneOf(r, "batch", "team", "guarded"), Name: fmt.Sprint(node, i), Wants: oneOf(r, kinds...), Priority: oneOf[int32](r, -20, -10, -10, 600),
			Edit: func(pod *corev1.Pod) {
				if grace(seconds)(pod); tolerant {
					toleratesAll(pod)
				}
			},
		}
		try := w.cluster.Clone()
		if try.AddPod(pod); try.Bind(pod.Name, node, nil) {
			pod.Node, w.slowest = node, max(w.slowest, time.Duration(seconds)*time.Second)
			w.add(pod)
		}
	}
}

func (w *tenants) noteEviction(request string, do func() error) error {
	name, evicts := strings.CutPrefix(request, "evict ")
	victim, err := w.find(name), do()
	if !evicts || err != nil {
		return err
	}
	record, _ := reservation.Held(w.nodes[victim.Spec.NodeName])
	i := slices.IndexFunc(record.Pods, func(h reservation.Pod) bool { return slices.Contains(h.Victims, victim.UID) })
	if i < 0 {
		w.Fatalf("%s is evicted for nobody\n%s", name, w)
	}
	urgent := record.Pods[i].Name
	if w.refuses(w.find(urgent)) {
		w.Fatalf("%s is evicted for %s, which the scheduler refuses\n%s", name, urgent, w)
	}
	if slices.ContainsFunc(w.victims[urgent], func(earlier string) bool { return strings.HasPrefix(name, earlier) }) {
		w.Fatalf("%s replaces a victim of %s, and is evicted for it too\n%s", name, urgent, w)
	}
	w.victims[urgent] = append(w.victims[urgent], name)
	return nil
}

// settle runs the world until nothing has been reserved for a while, and returns the longest time for which
// a running operator kept a pod off a node.
func (w *tenants) settle() (longest time.Duration) {
	waited, busy := map[string]time.Duration{}, w.now.Add(time.Minute)
	// A victim may preempt in turn.
	w.until(4*(w.slowest+2*time.Minute), func() bool {
		for name := range waited {
			if !w.keptOff[name] {
				delete(waited, name)
			}
		}
		for name, kept := range w.keptOff {
			if kept && w.process != nil {
				waited[name] += tick
				longest = max(longest, waited[name])
			}
		}
		for name := range w.nodes {
			if (w.process == nil || len(w.cordoned[name]) > 0 || reservation.Tainted(w.nodes[name])) && w.now.After(busy) {
				busy = w.now
			}
		}
		return w.now.Sub(busy) > 12*time.Second
	})
	return longest
}

func TestRandomTenants(t *testing.T) {
	var evictions, served, changed int
	var longest time.Duration
	for seed := range uint64(*runs) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := newTenants(t, seed)
			waited := w.settle()
			if longest = max(longest, waited); waited > 15*time.Second {
				t.Errorf("a pod that needs no held GPU waited for %s\n%s", waited, w)
			}
			w.expect(strings.Join(slices.Sorted(slices.Values(w.evicted)), " "))
			evictions += len(w.evicted)
			for urgent := range w.victims {
				outranked := slices.ContainsFunc(w.events, func(e string) bool { return strings.HasPrefix(e, urgent+" NotPreempting: Its room") })
				switch _, bound := w.bound[urgent]; {
				case bound:
					served++
				case outranked, w.refuses(w.find(urgent)): // Another pod has used up its quota since.
					changed++
				default:
					t.Errorf("%v were evicted for %s, which is not bound\n%s", w.victims[urgent], urgent, w)
				}
			}
		})
	}
	t.Logf("%d evictions; %d of their urgent pods were bound, and for %d the world changed; other pods waited up to %s", evictions, served, changed, longest)
	if served < *runs/2 && !t.Failed() {
		t.Errorf("only %d pods were served in %d runs", served, *runs)
	}
}
