package simulate_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// tenants has nodes whose devices all differ, an instance type, and the pod "victim" in the namespace
// "other". Its own namespace comes first in the plan.
func tenants() *simulate.Input {
	in := newInput(machine("m", 1, "8", shareable("gpu-0", "40Gi")))
	for i := range 20 {
		node := fmt.Sprint("node-", i)
		addNode(in, node, "8", gpu("gpu-0", "id="+node+"-0"), gpu("gpu-1", "id="+node+"-1"))
	}
	addTemplate(in, "one", request(1))
	addTemplate(in, "one", request(1))
	in.ClaimTemplates[1].Namespace = "other"
	requests(addPod(in, "victim", "template:one"), "1").Namespace = "other"
	return in
}

// slowSelectors are true, and each takes a good part of the cost that the API allows.
func slowSelectors(variant int) (all []string) {
	list := "[" + strings.Repeat("1,", 39) + "1]"
	for i := range resourceapi.DeviceSelectorsMaxSize {
		all = append(all, fmt.Sprintf("%[1]s.all(a, %[1]s.all(b, %[1]s.all(c, a+b+c < %[2]d)))", list, 100+100*variant+i))
	}
	return all
}

// planInTime fails long before the inputs of this file would be planned without their limits.
func planInTime(t *testing.T, in *simulate.Input, options simulate.Options) map[string]simulate.NotPlaced {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	plan, err := simulate.Make(ctx, in, options)
	if err != nil {
		t.Fatal(err)
	}
	left := map[string]simulate.NotPlaced{}
	for _, n := range plan.NotPlaced {
		left[n.Name] = n
	}
	if n, is := left["victim"]; is {
		t.Errorf("the other tenant's pod has no place: %+v", n)
	}
	return left
}

func TestCostlySelectorsTimeOutAndTheRestIsPlanned(t *testing.T) {
	for name, tc := range map[string]struct {
		pods, texts int
		nodes       bool
	}{
		"one pod": {1, 1, true}, "many texts": {300, 300, true}, "many pods of one text": {300, 1, true}, "no nodes": {30, 30, false},
	} {
		t.Run(name, func(t *testing.T) {
			in := tenants()
			if !tc.nodes {
				in.Nodes, in.Slices = nil, nil
			}
			for i := range tc.texts {
				addTemplate(in, fmt.Sprint("slow-", i), request(1, slowSelectors(i)...))
			}
			for i := range tc.pods {
				requests(addPod(in, fmt.Sprint("slow-", i), fmt.Sprint("template:slow-", i%tc.texts)), fmt.Sprintf("%dm", 1+i))
			}
			addPod(in, "zealous", "template:one") // of the same namespace, and last
			left := planInTime(t, in, simulate.Options{PodTimeLimit: 300 * time.Millisecond})
			for _, n := range left {
				if !strings.HasPrefix(n.Name, "slow-") || !n.TimedOut || !strings.Contains(n.Reason, "took more than") {
					t.Errorf("%+v", n)
				}
			}
			if len(left) != tc.pods {
				t.Errorf("%d pods are left, not %d", len(left), tc.pods)
			}
		})
	}
}

func TestCostlySelectorsOfRunningPodsAndDaemonSetsTimeOut(t *testing.T) {
	in := tenants()
	addTemplate(in, "slow", request(1, slowSelectors(0)...))
	running := addPod(in, "running", "template:slow")
	daemons := &appsv1.DaemonSet{}
	daemons.Namespace, daemons.Name, daemons.Spec.Template.Spec = "default", "slow", running.Spec
	in.DaemonSets, running.Spec.NodeName = append(in.DaemonSets, daemons), "node-7"
	set(t, running, `metadata: {ownerReferences: [{kind: ReplicaSet, name: r, controller: true}]}`)
	planInTime(t, in, simulate.Options{PodTimeLimit: 300 * time.Millisecond, Consolidate: func(*corev1.Node) bool { return true }})
}

func TestExplainHeedsTheTimeLimit(t *testing.T) {
	in := tenants()
	addTemplate(in, "slow", request(1, slowSelectors(0)...))
	all, err := simulate.Explain(t.Context(), in, simulate.Options{PodTimeLimit: 300 * time.Millisecond}, addPod(in, "slow", "template:slow"), in.Pods[0])
	if err != nil || !strings.Contains(all[0].Reason, "took more than 300ms") || !all[1].Fits() {
		t.Errorf("%+v, error %v", all, err)
	}
}

func TestTheContextEndsACostlySelector(t *testing.T) {
	in := tenants()
	addTemplate(in, "slow", request(1, slowSelectors(0)...))
	addPod(in, "slow", "template:slow")
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if _, err := simulate.Make(ctx, in, simulate.Options{PodTimeLimit: time.Hour}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("error %v", err)
	}
}

func TestWhatIsBeyondTheLimitsIsLeftOutWithAReason(t *testing.T) {
	cpu := func(q resource.Quantity) func(*simulate.Input, *corev1.Pod) {
		return func(_ *simulate.Input, pod *corev1.Pod) {
			pod.Spec.Containers = []corev1.Container{
				{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: q}}},
				{Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1")}}},
			}
		}
	}
	claim := func(r resourceapi.DeviceRequest) func(*simulate.Input, *corev1.Pod) {
		return func(in *simulate.Input, _ *corev1.Pod) { in.ClaimTemplates[0].Spec.Spec.Devices.Requests[0] = r }
	}
	selector := func(amount string) func(*simulate.Input, *corev1.Pod) {
		return claim(request(1, "quantity("+amount+`).isGreaterThan(quantity("1"))`))
	}
	const outOfRange = "its request for cpu is out of range"
	for _, tc := range []struct {
		name, want string
		change     func(*simulate.Input, *corev1.Pod)
	}{
		{"huge request", outOfRange, cpu(resource.MustParse("1e1000000000"))},
		{"tiny request", outOfRange, cpu(*resource.NewScaledQuantity(1, -2_000_000_000))},
		{"zero with a huge exponent", outOfRange, cpu(resource.MustParse("0e2000000000"))},
		{"zero with a tiny exponent", outOfRange, cpu(resource.MustParse("0e-2000000000"))},
		{"huge overhead", "its request for memory is out of range", func(_ *simulate.Input, pod *corev1.Pod) {
			pod.Spec.Overhead = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1e1000000000")}
		}},
		{"huge share", "an amount of memory that is out of range", claim(withMemory(request(1), "1e1000000000"))},
		{"tiny amount in a selector", "quantity that is computed or out of range", selector(`"1e-2000000000"`)},
		{"computed amount in a selector", "quantity that is computed or out of range", selector(`"1e-2" + "000000000"`)},
		{"escaped amount in a selector", "quantity that is computed or out of range", selector(`"1\x65-2000000000"`)},
		{"plain amounts in a selector", "", selector(` '2Ei' `)},
		{"long selector", "has a selector of 12004 bytes", claim(request(1, strings.Repeat("true||", 2000)+"true"))},
		{"many values", "it has 6000 values in its node selector and affinity", func(_ *simulate.Input, pod *corev1.Pod) {
			required := onlyOn(zone, slices.Repeat([]string{"a"}, 6000)...)
			pod.Spec.Affinity = &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{RequiredDuringSchedulingIgnoredDuringExecution: required}}
		}},
		{"many rules", "it has 5000 required rules", func(_ *simulate.Input, pod *corev1.Pod) {
			terms := slices.Repeat(ruleTerm("x", zone), 5000)
			pod.Spec.Affinity = &corev1.Affinity{PodAntiAffinity: &corev1.PodAntiAffinity{RequiredDuringSchedulingIgnoredDuringExecution: terms}}
		}},
		{"many labels in a namespace", "name more than 1000 different labels", func(in *simulate.Input, pod *corev1.Pod) {
			for i := range 1000 {
				running := addPod(in, fmt.Sprint("running-", i))
				running.Spec.NodeName = fmt.Sprint("node-", i%20)
				ruleApart(running, "x", fmt.Sprint("key-", i))
			}
			pod.Spec.NodeSelector = map[string]string{"one": "more"}
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := tenants()
			pod := addPod(in, "large", "template:one")
			tc.change(in, pod)
			if !in.WantsDevices()(pod) {
				t.Error("the pod wants no devices")
			}
			n, left := planInTime(t, in, simulate.Options{})["large"]
			if left != (tc.want != "") || !strings.Contains(n.Reason, tc.want) || n.TimedOut {
				t.Errorf("%+v", n)
			}
		})
	}
}

func TestARunningPodWithAHugeRequestFillsItsNode(t *testing.T) {
	in := tenants()
	requests(addPod(in, "huge"), "1e1000000000").Spec.NodeName = "node-0"
	tiny := addPod(in, "tiny")
	tiny.Spec.NodeName = "node-1"
	tiny.Status.ContainerStatuses = []corev1.ContainerStatus{{
		Name: "main", AllocatedResources: corev1.ResourceList{corev1.ResourceCPU: *resource.NewScaledQuantity(1, -2_000_000_000)},
	}}
	result := &hold(addClaim(in, "held", request(1)), "node-1", "gpu-0").Status.Allocation.Devices.Results[0]
	result.ConsumedCapacity = map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("1e1000000000")}
	wantPlaces(t, in, simulate.Options{}, "node-1: victim")
}

func TestReasonsAreShortAndFew(t *testing.T) {
	in := tenants()
	r := request(1)
	r.Exactly.DeviceClassName = strings.Repeat("é", 50_000)
	addTemplate(in, "long", r)
	addPod(in, "long", "template:long")
	in.Nodes[11].Spec.Unschedulable = true
	n := planInTime(t, in, simulate.Options{MaxCandidates: 3})["long"]
	var names []string
	for _, c := range n.Candidates {
		names = append(names, c.Name)
		if len(c.Reason) > 1000 || c.Name != "node-11" && !strings.HasSuffix(c.Reason, "é does not exist") {
			t.Errorf("%s: a reason of %d bytes: %.1200s", c.Name, len(c.Reason), c.Reason)
		}
	}
	if diff := cmp.Diff([]string{"node-0", "node-11", "m"}, names); diff != "" || n.Omitted != 18 {
		t.Errorf("%d are omitted (-want +got):\n%s", n.Omitted, diff)
	}
}

func TestProgressGoesThroughTheStages(t *testing.T) {
	in := withPods(2, machine("m", 1, "8", gpus(1)...))
	requests(in.Pods[1], "9")
	var got []string
	report := func(p simulate.Progress) { got = append(got, fmt.Sprintf("%s %d/%d", p.Stage, p.Done, p.Total)) }
	if _, err := simulate.Make(t.Context(), in, simulate.Options{Progress: report}); err != nil {
		t.Fatal(err)
	}
	want := []string{"examining pods 0/2", "examining pods 1/2", "placing pods 0/2", "placing pods 1/2", "placing pods 0/1", "explaining pods without a place 0/1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
