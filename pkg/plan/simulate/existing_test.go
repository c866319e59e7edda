package simulate_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
	"apportion.dev/apportion/pkg/plan/simulate/report"
)

type gpusAndCPUs struct{ gpus, cpus int }

// fitSomehow tries every assignment of pods to nodes.
func fitSomehow(pods, free []gpusAndCPUs) bool {
	if len(pods) == 0 {
		return true
	}
	for i, before := range free {
		free[i] = gpusAndCPUs{before.gpus - pods[0].gpus, before.cpus - pods[0].cpus}
		fits := free[i].gpus >= 0 && free[i].cpus >= 0 && fitSomehow(pods[1:], free)
		free[i] = before
		if fits {
			return true
		}
	}
	return false
}

func TestBoundsHoldBesideExistingNodes(t *testing.T) {
	printed := 0
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		in := newInput(machine("m", 1, "8", gpus(4)...))
		var nodes, pods []gpusAndCPUs
		for i := range 1 + random.IntN(3) {
			nodes = append(nodes, gpusAndCPUs{1 + random.IntN(4), 1 + random.IntN(12)})
			addNode(in, fmt.Sprint("node-", i), fmt.Sprint(nodes[i].cpus), gpus(nodes[i].gpus)...)
		}
		for i := range 2 + random.IntN(5) {
			pods = append(pods, gpusAndCPUs{1 + random.IntN(3), 1 + random.IntN(6)})
			addTemplate(in, fmt.Sprint(i), request(int64(pods[i].gpus)))
			requests(addPod(in, fmt.Sprint(i), fmt.Sprint("template:", i)), fmt.Sprint(pods[i].cpus))
		}

		fewest := 0
		for ; !fitSomehow(pods, nodes); fewest++ {
			nodes = append(nodes, gpusAndCPUs{4, 8})
		}

		plan := makePlan(t, in, allocator.Predict)
		bounds := []float64{float64(plan.LowerBound.Nodes), plan.LowerBound.Price}
		for _, rest := range strings.Split(report.PlanSummary(plan), "at least ")[1:] {
			var bound float64
			if _, err := fmt.Sscanf(rest, "%f", &bound); err != nil {
				t.Fatal(err)
			}
			bounds = append(bounds, bound)
			printed++
		}
		for _, bound := range bounds {
			if bound > float64(fewest) {
				t.Errorf("seed %d: %d new nodes at a price of 1 suffice, but a bound is %v", seed, fewest, bound)
			}
		}
	}
	if printed == 0 {
		t.Error("no plan has a bound")
	}
}

func TestNobodyIsToldToDeleteAClaimThatIsInUse(t *testing.T) {
	in := newInput()
	addNode(in, "a", "8", gpus(1)...)
	addTemplate(in, "t", request(1))
	running := addPod(in, "running", "claim:shared")
	running.Spec.NodeName = "a"
	claim := hold(addClaim(in, "shared", request(1)), "a", "gpu-0", running)
	claim.OwnerReferences = []metav1.OwnerReference{{APIVersion: "scheduling.k8s.io/v1beta1", Kind: "PodGroup", Name: "member", Controller: new(true)}}
	for _, name := range []string{"member", "stranger"} {
		pod := addPod(in, name, "template:t")
		pod.Spec.SchedulingGroup = &corev1.PodSchedulingGroup{PodGroupName: &name}
		pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "c0", ResourceClaimName: &claim.Name}}
	}

	left := makePlan(t, in, allocator.Predict).NotPlaced
	if len(left) != 1 || left[0].Name != "stranger" || strings.Contains(left[0].Reason, "delete") {
		t.Errorf("not placed: %+v", left)
	}
}
