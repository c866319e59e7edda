package why_test

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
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

// The quota estimates 24Gi for a whole GPU, which is right for an L4 only.
func TestNobodyIsEvictedForDevicesThatTheQuotaRefuses(t *testing.T) {
	for _, test := range []struct{ h100, l4, evictsOn string }{{"whole", "", ""}, {"free", "", ""}, {"whole", "4Gi+4Gi", "b"}} {
		c := newCluster(t)
		c.node("a", h100, test.h100)
		c.node("b", l4, test.l4)
		c.asks(whole(1))
		c.urgent.Spec.Priority = new(int32(100))
		withMemoryQuota(&c.Input, "40Gi", "true")
		c.Namespaces[0].Name = "ml"
		c.Quotas[0].Namespace = "ml"

		answer := c.explain(why.Options{})
		evictsOn := ""
		if answer.Room != nil && answer.Room.Evict != nil {
			evictsOn = answer.Room.Evict.Node
		}
		if text := fmt.Sprint(answer.Text()); evictsOn != test.evictsOn || (evictsOn == "" && !strings.Contains(text, "=81559Mi, used: 0, limited: 40Gi")) {
			t.Errorf("%+v: %s", test, text)
		}
	}
}

func TestTheDevicesOfEarlierPodsCountAgainstTheQuota(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 2})
	for i := range 2 {
		c.AddPod(plantest.Pod{Namespace: "lab", Name: fmt.Sprint("filler", i), Node: "a", Wants: plantest.GPUs(1)})
		c.AddPod(plantest.Pod{Name: fmt.Sprint("urgent", i), ExtendedGPUs: 1, Priority: 100})
	}
	in := withMemoryQuota(c.Input(), "100Gi", "true")

	search, err := room.New(t.Context(), in, room.Options{})
	if err != nil {
		t.Fatal(err)
	}
	first, reason, err := search.Evict(t.Context(), in.Pods[1])
	if first == nil || search.Take(t.Context(), in.Pods[1], first) != nil {
		t.Fatal(reason, err)
	}
	if second, reason, err := search.Evict(t.Context(), in.Pods[3]); err != nil || second != nil || reason.Kind != room.Doubtful {
		t.Errorf("a second H100 under 100Gi: %+v, %+v, %v", second, reason, err)
	}

	withTypes := &cluster{Input: *in, t: t}
	withTypes.types("p5.4xlarge")
	plan, err := simulate.Make(t.Context(), &withTypes.Input, simulate.Options{})
	if err != nil || len(plan.NodeClaims) != 1 || !strings.Contains(plan.NotPlaced[0].Reason, "used: 81559Mi, limited: 100Gi") {
		t.Errorf("want one new node, but the plan is %+v, %v", plan, err)
	}
}
