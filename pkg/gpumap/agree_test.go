package gpumap_test

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/gpu/deviceset"
	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/node/gpunode"
	"apportion.dev/apportion/pkg/ownership"
	"apportion.dev/apportion/pkg/plan/defrag"
	"apportion.dev/apportion/pkg/plan/diagnosis"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// The test says how it uses each GPU, and kube-scheduler's allocator binds the pods. Every reader of the
// cluster must find just that.
func TestPlansExplanationsDefragAndTheMapAgreeOnEveryGPU(t *testing.T) {
	allCompute := plantest.Share("10Gi")
	allCompute[0].Exactly.Capacity.Requests[devicemodel.CapacityComputePercent] = resource.MustParse("100")
	uses := []struct {
		state diagnosis.State
		hold  string
		pods  []plantest.Requests
	}{
		{diagnosis.Free, "", nil},
		{diagnosis.HeldWhole, "gpu", []plantest.Requests{plantest.GPUs(1)}},
		{diagnosis.Shared, "share", []plantest.Requests{plantest.Share("20Gi")}},
		{diagnosis.Shared, "share", []plantest.Requests{plantest.Share("30Gi"), plantest.Share("40Gi")}},
		{diagnosis.Shared, "share", []plantest.Requests{allCompute}},
		{diagnosis.Partitioned, "partition", []plantest.Requests{plantest.Partition("3g.40gb"), plantest.Partition("1g.10gb")}},
		{diagnosis.Partitioned, "partition", []plantest.Requests{plantest.Partition("7g.80gb")}},
	}
	closings := []func(*corev1.Node){
		func(n *corev1.Node) { n.Spec.Unschedulable = true },
		func(n *corev1.Node) { n.DeletionTimestamp = new(metav1.Now()) },
		func(n *corev1.Node) {
			n.Spec.Taints = []corev1.Taint{{Key: "karpenter.sh/disrupted", Effect: corev1.TaintEffectNoSchedule}}
		},
	}
	const gpus = 3
	for seed := range uint64(24) {
		r, c := rand.New(rand.NewPCG(seed, 0)), plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: gpus})
		states, holds := map[diagnosis.State]int{}, make([]string, gpus)
		for gpu := range gpus {
			use := uses[r.IntN(len(uses))]
			states[use.state]++
			holds[gpu] = use.hold
			for i, wants := range use.pods {
				pod := c.AddPod(plantest.Pod{Name: fmt.Sprint("pod-", gpu, "-", i), Wants: wants})
				if !c.Bind(pod.Name, "a", func(on int, _ devicemodel.Device) bool { return on == gpu }) {
					t.Fatalf("seed %d: %s does not fit", seed, pod.Name)
				}
			}
		}
		tooMany, probe := c.AddPod(plantest.Pod{Name: "too-many", Wants: plantest.GPUs(gpus + 1)}), c.AddPod(plantest.Pod{Name: "probe"})
		in, free := c.Input(), states[diagnosis.Free]
		check := func(who string, want, got int) {
			if got != want {
				t.Errorf("seed %d, GPUs %q: %s: %d, want %d", seed, holds, who, got, want)
			}
		}
		if closed := seed%4 == 3; closed {
			closings[r.IntN(len(closings))](in.Nodes[0])
			free = 0
		} else {
			all, err := simulate.Explain(t.Context(), in, simulate.Options{Diagnose: true}, tooMany)
			if err != nil {
				t.Fatal(err)
			}
			if got := all[0].Diagnosis.Nodes[0].Obstacle.Devices.States; !maps.Equal(got, states) {
				t.Errorf("seed %d: explain finds %v, want %v", seed, got, states)
			}
		}

		plan, err := simulate.Make(t.Context(), in, simulate.Options{})
		if err != nil {
			t.Fatal(err)
		}
		unused := 0
		for _, node := range plan.Nodes {
			for _, d := range node.Unused.Devices {
				unused += d.Count
			}
			shared := slices.DeleteFunc(node.Unused.Parts, func(p simulate.UnusedPart) bool { return p.Capacity == nil })
			check("shared GPUs beside pod "+probe.Name, states[diagnosis.Shared], len(shared))
		}
		check("free GPUs in a plan", free, unused)

		state, err := defrag.Read(t.Context(), in, defrag.Options{})
		if err != nil {
			t.Fatal(err)
		}
		check("free GPUs for defrag", free, state.Totals.FreeGPUs)
		check("GPUs in use for defrag", gpus-states[diagnosis.Free], len(state.Holders))

		onMap := 0
		used := 0.0
		for i, g := range gpumap.NodeOf(plantest.Driver, "a", in, fleet.GPUNodeStatus{}).GPUs {
			used += g.Used
			if g.State == gpumap.Free {
				onMap++
			}
			if (len(g.Holds) == 0) != (holds[i] == "") || slices.ContainsFunc(g.Holds, func(h gpumap.Hold) bool { return h.Kind != holds[i] }) {
				t.Errorf("seed %d: GPU %d on the map has %+v, want %q", seed, i, g.Holds, holds[i])
			}
		}
		check("free GPUs on the map", free, onMap)

		// The kubelet plugin keeps only some fields of its Node.
		var pruned corev1.Node
		deviceset.CopyClosed(&pruned, in.Nodes[0])
		usage := gpunode.Usage(plantest.Driver, &pruned, c.Model("a"), ownership.NewPublished(plantest.Driver, in.Slices).Held(in.Claims))
		check("free GPUs in the GPUNode", free, int(usage.FreeGPUs))
		if got, err := strconv.ParseFloat(usage.UsedGPUs, 64); err != nil || math.Abs(got-used) > 0.0052 {
			t.Errorf("seed %d: the GPUNode has %q used GPUs, and the map %v", seed, usage.UsedGPUs, used)
		}
	}
}
