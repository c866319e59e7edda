package why_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

const (
	optIn  = " kube-scheduler does not preempt for devices; Apportion does only where its opt-in `preemption.enabled` is set."
	defrag = "`apportion defrag --pod urgent -n ml --apply`"
	wait   = "Wait until other pods end: `apportion owners` shows who holds the GPUs."
)

// protect gives all pods of namespace lab a budget that allows no disruption.
func (c *cluster) protect() {
	budget := &policyv1.PodDisruptionBudget{Namespace: "lab", Name: "secret-budget"}
	budget.Spec.Selector = &metav1.LabelSelector{}
	c.DisruptionBudgets = append(c.DisruptionBudgets, budget)
}

func TestWhatWouldHelp(t *testing.T) {
	for _, test := range []struct {
		name    string
		cluster func(c *cluster)
		options why.Options
		want    []string
	}{
		{name: "a move", cluster: func(c *cluster) {
			c.node("a", l4, "4Gi")
			c.node("b", l4, "8Gi+8Gi")
			c.asks(whole(1))
		}, want: []string{
			"Move lab/a-0 (one 4Gi share) from a to b, which restarts it: " + defrag,
			"Ask for less. There is room for a share of up to 18Gi on a.",
		}},
		{name: "a move on one node, for a pod of a file", cluster: func(c *cluster) {
			c.node("a", l4, "4Gi 8Gi+8Gi")
			c.asks(share("20Gi"))
			c.urgent.CreationTimestamp = metav1.Time{}
		}, want: []string{"Move lab/a-0 (one 4Gi share) to another place on a.", "Ask for less. There is room for a share of up to 18Gi on a."}},
		{name: "many victims, and unknown budgets", options: why.Options{BudgetsUnknown: true}, cluster: func(c *cluster) {
			c.node("a", l4, strings.Repeat("450Mi+", 49)+"450Mi")
			c.asks(whole(1))
			c.urgent.Spec.Priority, c.pod("a-7").Spec.Priority = new(int32(10)), new(int32(5))
		}, want: []string{
			"Evict lab/a-0, lab/a-1 and 48 more pods (priority 5 or lower) from a." + optIn,
			"PodDisruptionBudgets were not counted, as you may not list them. One may protect these pods.",
		}},
		{name: "a victim for CPU", cluster: func(c *cluster) {
			c.node("a", l4, "whole free")
			c.asks(whole(1))
			c.requests("cpu", "10")
			c.urgent.Spec.Priority, c.pod("a-0").Spec.Containers = new(int32(10)), c.urgent.Spec.Containers
		}, want: []string{"Evict lab/a-0 (priority 0) from a."}},
		{name: "a terminating pod", cluster: terminating, want: []string{"Wait: pods that are terminating on a will make room."}},
		{name: "a terminating pod that is not yet stuck", options: later(5 * time.Minute), cluster: terminating,
			want: []string{"Wait: pods that are terminating on a will make room."}},
		{name: "a stuck pod", options: later(6 * time.Minute), cluster: terminating, want: []string{stuck, "Add a node of type g6.xlarge."}},
		{name: "a stuck pod, and a pod that never preempts", options: later(time.Hour), cluster: func(c *cluster) {
			terminating(c)
			c.urgent.Spec.PreemptionPolicy = new(corev1.PreemptNever)
		}, want: []string{stuck, "Add a node of type g6.xlarge."}},
		{name: "a stuck pod that is not in the way", options: later(time.Hour), cluster: func(c *cluster) {
			c.node("a", l4, "whole 4Gi+4Gi")
			c.asks(whole(1))
			c.pod("a-0").DeletionTimestamp = new(metav1.NewTime(plantest.Now.Add(time.Hour)))
			c.pod("a-1").DeletionTimestamp = new(metav1.NewTime(plantest.Now))
		}, want: []string{"Wait: pods that are terminating on a will make room."}},
		{name: "a stuck pod on another node, and a pod that never preempts", options: later(time.Hour), cluster: func(c *cluster) {
			c.node("a", l4, "whole")
			c.node("b", l4, "4Gi+4Gi")
			c.asks(whole(1))
			c.urgent.Spec.PreemptionPolicy = new(corev1.PreemptNever)
			c.pod("a-0").DeletionTimestamp = new(metav1.NewTime(plantest.Now.Add(time.Hour)))
			c.pod("b-0").DeletionTimestamp = new(metav1.NewTime(plantest.Now))
		}, want: []string{"Wait: pods that are terminating on a will make room."}},
		{name: "equal priority", cluster: func(c *cluster) {
			c.node("a", l4, "whole")
			c.asks(whole(1))
		}, want: []string{
			wait,
			"Moving pods would not help: lab/a-0 is in the way on a, and there is no other place for it.",
			"Preemption would not help: lab/a-0 is in the way on a, and its priority (0) is too high.",
		}},
		{name: "a bare pod, and a pod that never preempts", cluster: func(c *cluster) {
			c.node("a", l4, "whole")
			c.asks(whole(1))
			c.pod("a-0").OwnerReferences, c.urgent.Spec.PreemptionPolicy = nil, new(corev1.PreemptNever)
		}, want: []string{
			wait,
			"Moving pods would not help: lab/a-0 is in the way on a, and no controller would make it again.",
			"Preemption would not help: its preemptionPolicy is Never.",
		}},
		{name: "more than a node has", cluster: func(c *cluster) {
			c.node("a", l4, "whole free free")
			c.asks(whole(4))
			c.types("g6.*")
		}, want: []string{
			"Ask for less. There is room for two whole GPUs on a.",
			"Add a node of type g6.12xlarge, g6.24xlarge or g6.48xlarge.",
			"Neither moving nor evicting pods would help: it would not fit even on an empty node.",
		}},
		{name: "a smaller partition, and the cheapest types", cluster: func(c *cluster) {
			c.node("a", h100, "1g.10gb@0+3g.40gb@4")
			c.asks(partitions(1, "7g.80gb"))
			c.urgent.Spec.Priority = new(int32(1))
			c.types("p5.4xlarge", "p5.48xlarge", "g6.xlarge")
			for _, it := range c.InstanceTypes {
				it.Price = map[string]float64{"p5.4xlarge": 70, "p5.48xlarge": 55.5}[it.Name]
			}
		}, want: []string{
			"Evict lab/a-0 and lab/a-1 (priority 0) from a." + optIn,
			"Ask for less. There is room for a 2g.20gb partition on a.",
			"Add a node of type p5.48xlarge (price 55.5) or p5.4xlarge (price 70).",
		}},
		{name: "80Gi of an H100", cluster: func(c *cluster) {
			c.node("a", h100, "free")
			c.asks(share("80Gi"))
		}, want: []string{"Ask for less. There is room for a share of up to 79Gi on a."}},
		{name: "a taint, where it alone is in the way", cluster: func(c *cluster) {
			c.node("a", l4, "whole").Spec.Taints = noSchedule("team", "b")
			c.node("b", l4, "free").Spec.Taints = noSchedule("team", "b")
			c.node("c", l4, "free").Spec.Taints = append(noSchedule("team", "b"), noSchedule("other", "")...)
			c.asks(whole(1))
		}, want: []string{"Tolerate the taint team=b:NoSchedule, if the pod is meant to run there: it would fit on b."}},
		{name: "a node that is not ready", cluster: func(c *cluster) {
			c.node("a", l4, "free").Spec.Taints = noSchedule(corev1.TaintNodeNotReady, "")
			c.asks(whole(1))
		}},
		{name: "unhealthy GPUs", cluster: func(c *cluster) {
			c.node("a", l4, "free")
			c.taint("a", 0, driver+"/health", "reset")
			c.asks(whole(1))
		}, want: []string{
			"Repair a: run `apportion health` in the pod of the node's kubelet plugin.",
			"Neither moving nor evicting pods would help: it would not fit even on an empty node.",
		}},
		{name: "a repair would not be enough", cluster: func(c *cluster) {
			c.node("a", l4, "free free")
			c.taint("a", 0, driver+"/health", "reset")
			c.asks(whole(3))
		}, want: []string{
			"Ask for less. There is room for one whole GPU on a.",
			"Neither moving nor evicting pods would help: it would not fit even on an empty node.",
		}},
		{name: "a cordon", cluster: func(c *cluster) {
			c.node("a", l4, "free").Spec.Unschedulable = true
			c.asks(whole(1))
		}, want: []string{"Uncordon a: it would fit there."}},
		{name: "a node selector", cluster: func(c *cluster) {
			c.node("a", l4, "free")
			c.asks(whole(1))
			c.urgent.Spec.NodeSelector = map[string]string{"pool": "x"}
		}, want: []string{"Loosen its node selector or affinity: it would fit on a."}},
		{name: "more CPUs than an instance type has", cluster: func(c *cluster) {
			c.types("g6.xlarge")
			c.InstanceTypes[0].Allocatable["cpu"] = resource.MustParse("3900m")
			c.asks(whole(1))
			c.requests("cpu", "4")
		}, want: []string{"Ask for no more than 3.9 CPUs."}},
		{name: "more memory than any GPU has", cluster: func(c *cluster) {
			c.types("g6.xlarge", "p5.48xlarge")
			c.asks(share("80Gi"))
		}, want: []string{"Request at most 81559Mi of GPU memory, or use a larger GPU."}},
		{name: "a share of no such GPU", cluster: func(c *cluster) {
			c.node("a", l4, "free")
			request := share("30Gi")
			request.Exactly.Selectors = selectors(`gpu.productName == "H100"`)
			c.asks(request)
		}, want: []string{"Change the request to one that these devices can serve, or add a node with other devices."}},
		{name: "no such GPU", cluster: func(c *cluster) {
			c.node("a", l4, "free")
			c.asks(whole(1, `gpu.productName == "H100"`))
		}, want: []string{"Change the request to one that these devices can serve, or add a node with other devices."}},
	} {
		t.Run(test.name, func(t *testing.T) {
			c := newCluster(t)
			test.cluster(c)
			if diff := cmp.Diff(test.want, textsOf(c.explain(test.options).Text().Help)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestAViewerLearnsNothingOfOtherNamespaces(t *testing.T) {
	own := func(namespace string) bool { return namespace == "ml" }
	c := newCluster(t)
	c.node("a", l4, "4Gi")
	c.node("b", l4, "8Gi+8Gi")
	c.node("c", l4, "free").Spec.Taints = append(noSchedule("apportion.dev/preempting", "secret-uid"), noSchedule(corev1.TaintNodeNotReady, "")...)
	c.asks(share("22Gi"))
	c.urgent.Spec.Priority, c.pod("a-0").Spec.Priority = new(int32(10)), new(int32(-777))
	const less = "Ask for less. There is room for a share of up to 18Gi on a."
	for _, want := range [][]string{
		{"Move a pod of another namespace (one 4Gi share) from a to b, which restarts it: " + defrag, "Evict a pod of another namespace from a." + optIn, less},
		{wait, less, "Neither moving nor evicting pods would help: a pod of another namespace is in the way on a, and a disruption budget protects it."},
	} {
		whole := c.explain(why.Options{})
		seen := whole.For(own)
		if diff := cmp.Diff(want, textsOf(seen.Text().Help)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
		data, err := json.Marshal(seen)
		if err != nil {
			t.Fatal(err)
		}
		for _, secret := range []string{"lab", "a-0", "secret", "777"} {
			if text := string(data) + whole.Line(); strings.Contains(text, secret) {
				t.Errorf("%s is in %s", secret, text)
			}
		}
		if text := fmt.Sprint(whole.Text().Help); !strings.Contains(text, "lab/a-0") {
			t.Errorf("For has changed the answer: %s", text)
		}
		c.protect()
	}
}

func TestWhatTheSearchDoesNotKnowIsSaid(t *testing.T) {
	c := newCluster(t)
	c.node("a", l4, "whole")
	c.asks(whole(1))
	limit := &room.Reason{Kind: room.LimitReached}
	for want, change := range map[string]func(a *why.Answer){
		"The search for pods to move or evict reached its limit, so moving or evicting pods might still help.": func(a *why.Answer) { a.Room = &room.Answer{NoMove: limit, NoEvict: limit} },
		"The search for pods to move or evict failed: no luck.":                                                func(a *why.Answer) { a.SearchError = "no luck" },
		"Evict x/y (priority 0) from a. This assumes that the node then offers the partition, which it does not publish now.": func(a *why.Answer) {
			a.Room = &room.Answer{Evict: &room.Room{Node: "a", Pods: []room.Pod{{Namespace: "x", Name: "y"}}, Assumed: true}}
		},
	} {
		a := c.diagnose()
		change(a)
		if diff := cmp.Diff([]string{want}, textsOf(a.Text().Help)); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func (c *cluster) plan() []*why.Answer {
	options := why.Options{Plan: simulate.Options{Diagnose: true}}
	plan, err := simulate.Make(c.t.Context(), &c.Input, options.Plan)
	if err != nil {
		c.t.Fatal(err)
	}
	answers, err := why.ExplainPlan(c.t.Context(), &c.Input, options, plan)
	if err != nil {
		c.t.Fatal(err)
	}
	return answers
}

// The free GPU goes to the pod of the highest priority. It must be neither counted as free nor offered.
func TestAPlansAnswersAreOfTheStateAfterIt(t *testing.T) {
	c := newCluster(t)
	c.node("a", l4, "free whole")
	c.asks(whole(1))
	c.urgent.Spec.Priority = new(int32(20))
	more := plantest.New(t)
	for i := range 3 {
		more.AddPod(plantest.Pod{Namespace: "ml", Name: fmt.Sprint("next-", i), Priority: 10, Wants: plantest.GPUs(1)})
	}
	c.add(more)
	answers := c.plan()
	if len(answers) != 1 || answers[0].Name != "next-0" || len(answers[0].Alike) != 2 {
		t.Fatalf("want one answer for next-0 and two more: %+v", answers)
	}
	checkText(t, answers[0], "It asks for one whole GPU.", "a has 2 GPUs, both held whole.")
	if diff := cmp.Diff([]string{"Evict lab/a-0 (priority 0) from a." + optIn}, textsOf(answers[0].Text().Help)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestAPlanExaminesOnlySoManyKindsOfPods(t *testing.T) {
	c := newCluster(t)
	c.node("a", l4, "whole")
	more := plantest.New(t)
	for i := range 60 {
		more.AddPod(plantest.Pod{Name: fmt.Sprint("pod-", i), Wants: plantest.Share(fmt.Sprint(i+1, "00Mi"))})
	}
	c.add(more)
	examined, searched := 0, 0
	answers := c.plan()
	for _, a := range answers {
		if !a.Unexamined {
			examined++
		}
		if a.Room != nil {
			searched++
		}
	}
	if len(answers) != 60 || examined != 50 || searched != 10 {
		t.Errorf("%d answers, %d examined, %d searched; want 60, 50, 10", len(answers), examined, searched)
	}
}

func TestOnlyAPodThatLacksGPUsIsToldWhoHoldsThem(t *testing.T) {
	c := newCluster(t)
	c.node("a", l4, "whole")
	c.asks(whole(1))
	answer := c.explain(why.Options{})

	for _, want := range []bool{true, false} {
		if help := textsOf(answer.Text().Help); slices.Contains(help, wait) != want {
			t.Errorf("for devices of the type %q, the help is %q", answer.Nodes.Groups[0].Devices.Type, help)
		}
		answer.Nodes.Groups[0].Devices.Type = ""
	}
}

func TestAMonitorIsToldToRequestNoMemory(t *testing.T) {
	s := scene{pools: []pool{{node: "a", product: l4, gpus: 2, holders: []plantest.Requests{plantest.GPUs(1)}}}, request: adminAccess(0)}
	const want = "Set `memory: \"0\"` and `shares: \"0\"` in the request's capacity.requests. Before Kubernetes 1.38, kube-scheduler counts admin access like any other request."
	if help := textsOf(s.build(t).explain(why.Options{}).Text().Help); !slices.Contains(help, want) {
		t.Errorf("the help is %q", help)
	}

	s.request = withAmount(s.request, "memory", 0)
	if asks := s.build(t).diagnose().Text().Asks; !s.fits(t, "a") || !strings.HasPrefix(asks, "It asks for all of a node's GPUs for admin access.") {
		t.Errorf("with the advice, it must fit and ask for no share: %s", asks)
	}
}

func TestReplicasAreBlamedOnlyOnGPUsThatAreLargeEnough(t *testing.T) {
	replicas := devicemodel.SharingPolicy{Replicas: 4}
	for _, test := range []struct {
		pools   []pool
		memory  int
		want    string
		advised bool
	}{
		{[]pool{{"a", h100, 1, devicemodel.SharingPolicy{}, nil}, {"b", l4, 1, replicas, nil}}, 100, "b has L4 GPUs, which are too small: they give 23034Mi at most.", false},
		{[]pool{{"a", h100, 1, devicemodel.SharingPolicy{}, nil}, {"a", l4, 1, replicas, nil}}, 100, "GPUs, which are too small: they give 81559Mi at most.", false},
		{[]pool{{"a", h100, 1, replicas, nil}, {"a", l4, 1, devicemodel.SharingPolicy{}, nil}}, 40, "GPUs, some of which are divided into replicas", true},
	} {
		a := scene{pools: test.pools, request: inLimits(t, gpurequest.ShareMemory, test.memory)}.build(t).explain(why.Options{})
		if text := fmt.Sprint(a.Text()); !strings.Contains(text, test.want) || strings.Contains(text, "replica") != test.advised {
			t.Errorf("want %q in %s", test.want, text)
		}
	}
}

const stuck = "A terminating pod on a is more than five minutes past its grace period, so waiting for it may not help. Ask your administrator to run `apportion doctor a`."

// terminating has one GPU, whose pod should have ended at plantest.Now.
func terminating(c *cluster) {
	c.node("a", l4, "whole")
	c.asks(whole(1))
	c.types("g6.xlarge")
	c.pod("a-0").DeletionTimestamp = new(metav1.NewTime(plantest.Now))
}

func later(by time.Duration) why.Options {
	return why.Options{Plan: simulate.Options{Now: plantest.Now.Add(by)}}
}
