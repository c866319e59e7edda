package why_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

func withMemoryQuota(in *simulate.Input, hard, label string) *simulate.Input {
	for _, class := range in.Classes {
		if class.Name == "gpu.apportion.dev" {
			class.Annotations = map[string]string{"apportion.dev/requests": `{"largestGPU": "24Gi"}`}
		}
	}
	in.Namespaces = []*corev1.Namespace{{ObjectMeta: metav1.ObjectMeta{Name: "default", Labels: map[string]string{"apportion.dev/memory-quota": label}}}}
	in.Quotas = []*corev1.ResourceQuota{{
		ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "q"},
		Spec:       corev1.ResourceQuotaSpec{Hard: corev1.ResourceList{"limits.apportion.dev/gpu-memory": resource.MustParse(hard)}},
	}}
	return in
}

func TestNothingIsPlannedAgainstAQuotaOnMemory(t *testing.T) {
	for _, test := range []struct {
		hard, label   string
		evicts, moves bool
	}{
		{"44Gi", "true", true, true},
		{"43Gi", "true", false, true},
		{"39Gi", "true", false, false},
		{"1Gi", "false", true, true},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 1})
		c.AddPod(plantest.Pod{Name: "holder", Node: "a", Wants: plantest.Share("20Gi")})
		c.AddPod(plantest.Pod{Name: "urgent", ExtendedGPUs: 1, Priority: 100})
		in := withMemoryQuota(c.Input(), test.hard, test.label)

		_, answer, err := why.Explain(t.Context(), in, why.Options{}, in.Pods[1])
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprint(answer.Text())
		evicts := answer.Room != nil && answer.Room.Evict != nil
		if evicts != test.evicts || strings.Contains(text, "=24Gi, used: 20Gi, limited: "+test.hard) == test.evicts {
			t.Errorf("%+v: the answer is %s", test, text)
		}
		if got := simulate.NewEvictions(in).MoveObstacle(simulate.MoveRules{}, in.Pods[0], in.Nodes[0]); (got.Kind == "") != test.moves {
			t.Errorf("%+v: the obstacle to a move is %v", test, got)
		}
	}
}

func TestOnlyThePodsThatFitAQuotaOnMemoryArePlaced(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", Product: plantest.L4, GPUs: 8})
	for i := range 5 {
		c.AddPod(plantest.Pod{Name: fmt.Sprint("p", i), ExtendedGPUs: 1})
	}

	plan, err := simulate.Make(t.Context(), withMemoryQuota(c.Input(), "50Gi", "true"), simulate.Options{})
	if err != nil || len(plan.NotPlaced) != 3 {
		t.Errorf("two GPUs of 24Gi fit, but the plan is %+v, %v", plan, err)
	}
}
