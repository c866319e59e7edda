package ledger

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// kube-scheduler's allocator fills the rest of a node with equal pods, and the bounds must allow for all.
func TestSlotsAndFractionsAllowForAllPodsThatFit(t *testing.T) {
	exact := 0
	for seed := range uint64(30) {
		r, c := rand.New(rand.NewPCG(seed, 0)), plantest.New(t)
		kinds := []plantest.Requests{
			plantest.GPUs(1), plantest.Share("25Gi"), plantest.Share("45Gi"), plantest.Partition("1g.20gb"), plantest.Partition("2g.20gb"), plantest.Partition("3g.40gb"),
		}
		c.AddNode(plantest.Node{Name: "a", GPUs: 2})
		bind := func(name string, wants plantest.Requests) bool {
			return c.Bind(c.AddPod(plantest.Pod{Name: name, Wants: wants}).Name, "a", nil)
		}
		for i := range r.IntN(4) {
			bind(fmt.Sprint("old-", i), kinds[r.IntN(len(kinds))])
		}
		wants := kinds[r.IntN(len(kinds))]
		pod := c.AddPod(plantest.Pod{Name: "pending", Wants: wants})
		trial, err := simulate.NewTrial(t.Context(), c.Input(), simulate.TrialOptions{})
		if err != nil {
			t.Fatal(err)
		}
		reader := NewReader(trial)
		all, err := reader.PodRequests(t.Context(), trial.Wants(pod, &corev1.Node{}))
		if err != nil {
			t.Fatal(err)
		}
		node := reader.Node("a")
		slots, slotsErr := node.Slots(t.Context(), all)
		requests, err := node.Requests(t.Context(), all)
		if err := errors.Join(slotsErr, err); err != nil {
			t.Fatal(err)
		}
		fit := 0
		for bind(fmt.Sprint("new-", fit), wants) {
			fit++
		}
		fraction := node.Fraction(requests)
		if slots < fit || float64(fit)*fraction.Of(requests) > fraction.Free+1e-6 {
			t.Errorf("seed %d: %d pods fit, but there are %d slots, and %.2f GPUs free for pods of %.2f", seed, fit, slots, fraction.Free, fraction.Of(requests))
		}
		if slots == fit {
			exact++
		}
	}
	if exact < 10 {
		t.Errorf("only %d counts of slots are exact", exact)
	}
}
