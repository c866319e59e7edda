package defrag_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// busy has nodes of 8 H100. Half of the GPUs are held whole, and the others have one to three shares or
// partitions. A fifth of those pods are bare.
func busy(t testing.TB, nodes int) *simulate.Input {
	random, all := rand.New(rand.NewPCG(1, 2)), plantest.New(t).Input()
	for n := range nodes {
		c, node := plantest.New(t), fmt.Sprint("node-", n)
		c.AddNode(plantest.Node{Name: node, GPUs: 8})
		for gpu := range 8 {
			kind := random.IntN(4)
			for i := range 1 + random.IntN(3)*(kind/2) {
				pod := plantest.Pod{Name: fmt.Sprintf("pod-%d-%d-%d", n, gpu, i), Node: node, OnGPUs: []int{gpu}, CPU: "2", Wants: plantest.GPUs(1)}
				switch kind {
				case 2:
					pod.Wants = plantest.Share(fmt.Sprint(5+random.IntN(21), "Gi"))
				case 3:
					pod.Wants = plantest.Partition([]string{"1g.10gb", "2g.20gb"}[random.IntN(min(i+1, 2))])
				}
				if random.IntN(5) == 0 {
					bare(&pod)
				}
				c.AddPod(pod)
			}
		}
		in := c.Input()
		all.Nodes, all.Slices, all.Pods = append(all.Nodes, in.Nodes...), append(all.Slices, in.Slices...), append(all.Pods, in.Pods...)
		all.Claims, all.ClaimTemplates = append(all.Claims, in.Claims...), append(all.ClaimTemplates, in.ClaimTemplates...)
	}
	return all
}

func BenchmarkMake(b *testing.B) {
	for _, nodes := range []int{10, 100, 1000} {
		b.Run(fmt.Sprint(nodes, " nodes"), func(b *testing.B) {
			in := busy(b, nodes)
			var plan *defrag.Plan
			for b.Loop() {
				plan = mustMake(b, in, defrag.Options{})
			}
			if plan.Incomplete {
				b.Error("the search reached its limit")
			}
			b.ReportMetric(float64(plan.Moves()), "moves")
			b.ReportMetric(float64(plan.After.FreeGPUs-plan.Before.FreeGPUs), "GPUs")
			b.ReportMetric(float64(plan.After.LargePartitions), "large")
		})
	}
}
