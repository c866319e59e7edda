package simulate_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// rented is a node of a model cluster, whose pods each have one GPU.
type rented struct{ gpus, price, pods int }

// firstRemoval is the node that the provisioner would remove, or -1. Empty nodes are left to Karpenter.
func firstRemoval(t *testing.T, nodes []rented) int {
	var held [][]int
	for _, n := range nodes {
		held = append(held, slices.Repeat([]int{1}, n.pods))
	}
	in := busy(held...)
	in.InstanceTypes = nil
	index := map[string]int{}
	for i, n := range nodes {
		in.InstanceTypes = append(in.InstanceTypes, machine(fmt.Sprint("type-", i), float64(n.price), "", gpus(n.gpus)...))
		in.Nodes[i].Labels[corev1.LabelInstanceTypeStable] = in.InstanceTypes[i].Name
		in.Slices[i].Spec.Devices = gpus(n.gpus)
		index[in.Nodes[i].Name] = i
	}

	plan, err := simulate.Make(t.Context(), in, simulate.Options{Consolidate: func(n *corev1.Node) bool { return nodes[index[n.Name]].pods > 0 }})
	if err != nil {
		t.Fatal(err)
	}
	for _, removal := range plan.Removals {
		if removal.Reason == "" {
			return index[removal.Node]
		}
	}
	return -1
}

// bill is what the nodes cost once Karpenter has removed the empty ones.
func bill(nodes []rented) (sum int) {
	for _, n := range nodes {
		sum += n.price * min(n.pods, 1)
	}
	return sum
}

// The model's scheduler ignores the plan, and takes any node with room. No pod can move back, because
// its node is gone, and every pod finds room without a new node.
func TestConsolidationNeverRaisesTheBill(t *testing.T) {
	removed := 0
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes := make([]rented, 2+random.IntN(5))
		for i := range nodes {
			nodes[i] = []rented{{gpus: 1, price: 1}, {gpus: 2, price: 3}, {gpus: 4, price: 6}, {gpus: 4, price: 30}, {gpus: 8, price: 16}}[random.IntN(5)]
			nodes[i].pods = random.IntN(min(nodes[i].gpus, 4) + 1)
		}

		for i := firstRemoval(t, nodes); i >= 0; i = firstRemoval(t, nodes) {
			before := slices.Clone(nodes)
			nodes = slices.Delete(nodes, i, i+1)
			removed++
			for range before[i].pods {
				random.Shuffle(len(nodes), func(a, b int) { nodes[a], nodes[b] = nodes[b], nodes[a] })
				to := slices.IndexFunc(nodes, func(n rented) bool { return n.pods < n.gpus })
				if to < 0 || nodes[to].price > before[i].price {
					t.Fatalf("seed %d: a pod of node %d of %v needs a new or more expensive node", seed, i, before)
				}
				nodes[to].pods++
			}
			if bill(nodes) != bill(before)-before[i].price {
				t.Fatalf("seed %d: %v became %v", seed, before, nodes)
			}
		}
	}

	if removed < 50 {
		t.Errorf("only %d nodes were removed", removed)
	}
}

func TestTheMostExpensiveNodeIsTriedFirst(t *testing.T) {
	if got := firstRemoval(t, []rented{{4, 6, 1}, {4, 6, 1}, {4, 30, 4}}); got != 2 {
		t.Errorf("node %d is removed", got)
	}
}

// A replacement needs its claim, which stays on the node until the claim's last pod has left.
func TestADrainThatCannotEnd(t *testing.T) {
	for _, test := range []struct {
		name        string
		podsOfClaim []int
		allowed     int32
		stalls      bool
	}{
		{"each pod has its own claim", []int{1, 1, 1}, 1, false},
		{"two pods share a claim", []int{2}, 1, true},
		{"both may go at once", []int{2}, 2, false},
		{"one pod of each claim may go first", []int{2, 2}, 2, true},
		{"any three pods free a claim", []int{2, 2}, 3, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			in := busy(slices.Repeat([]int{1}, len(test.podsOfClaim)), []int{1})
			for i, count := range test.podsOfClaim {
				in.Pods[i].Status.Phase = corev1.PodRunning
				for range count - 1 {
					other := in.Pods[i].DeepCopy()
					other.Name = fmt.Sprint("other-", len(in.Pods))
					other.UID = types.UID(other.Name)
					in.Pods = append(in.Pods, other)

					status := &in.Claims[i].Status
					status.ReservedFor = append(status.ReservedFor, resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: other.Name, UID: other.UID})
				}
			}
			set(t, &in.DisruptionBudgets, "[{metadata: {namespace: default, name: all}, spec: {selector: {}}}]")
			in.DisruptionBudgets[0].Status.DisruptionsAllowed = test.allowed

			const says = "PodDisruptionBudget all may not let all pods of ResourceClaim default/"
			plan, err := simulate.Make(t.Context(), in, simulate.Options{Consolidate: func(n *corev1.Node) bool { return n.Name == "n0" }})
			if err != nil {
				t.Fatal(err)
			}
			if reason := plan.Removals[0].Reason; strings.Contains(reason, says) != test.stalls || (reason == "") == test.stalls {
				t.Errorf("consolidation says %q", reason)
			}

			plan, err = simulate.Make(t.Context(), in, simulate.Options{Drain: []string{"n0"}})
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(strings.Join(plan.Warnings, " "), says) != test.stalls {
				t.Errorf("the drain warns of %q", plan.Warnings)
			}
		})
	}
}
