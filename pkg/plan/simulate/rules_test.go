package simulate_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/simulate/report"
)

// set changes the fields that a YAML snippet names.
func set(t testing.TB, object any, text string) {
	t.Helper()
	if err := yaml.UnmarshalStrict([]byte(text), object); err != nil {
		t.Fatal(err)
	}
}

// withPods has the pods a, b and so on, which want one GPU each.
func withPods(n int, its ...*simulate.InstanceType) *simulate.Input {
	in := newInput(its...)
	addTemplate(in, "one", request(1))
	for i := range n {
		addPod(in, string(rune('a'+i)), "template:one").Labels = map[string]string{"app": "x"}
	}
	return in
}

// wantPlaces compares nodes with their pods, new ones by their offerings, and why other pods have
// no place.
func wantPlaces(t *testing.T, in *simulate.Input, options simulate.Options, want ...string) *simulate.Plan {
	t.Helper()
	plan, err := simulate.Make(t.Context(), in, options)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	add := func(where string, pods []simulate.Pod) {
		line := strings.Join(strings.Fields(where), " ") + ":"
		for _, pod := range pods {
			line += " " + pod.Name
		}
		got = append(got, line)
	}
	for _, n := range plan.Nodes {
		add(n.Name, n.Pods)
	}
	for _, n := range plan.NodeClaims {
		add(fmt.Sprintln(n.Pool, n.InstanceType, n.Labels[zone], n.Labels[simulate.CapacityTypeLabel]), n.Pods)
	}
	for _, n := range plan.NotPlaced {
		lines := append([]string{"like " + n.Like}, report.Reasons(n.Reason, n.Candidates)...)
		got = append(got, n.Name+" - "+lines[len(lines)-1])
	}
	for _, r := range plan.Removals {
		got = append(got, strings.TrimSpace(fmt.Sprintln("remove", r.Node, r.Pods, r.Reason)))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatal(diff)
	}
	return plan
}

var usual simulate.Options

func TestTheSecondPodGetsTheNetworkDeviceOfTheOtherZone(t *testing.T) {
	for _, it := range []*simulate.InstanceType{inZones(machine("m", 1, ""), "a", "b"), machine("m", 1, "")} {
		in := withPods(2, it)
		for _, name := range []string{"a", "b"} {
			slice := poolSlice(name, name, gpu("nic"))
			slice.Spec.NodeSelector = onlyOn(zone, name)
			in.Slices = append(in.Slices, slice)
		}
		wantPlaces(t, in, usual, "m a: a", "m b: b")
	}
}

func TestNoNodeIsPlannedForASelectorThatFailsOnAnOldNode(t *testing.T) {
	in := newInput(machine("m", 1, "", gpus(1, "profile=new")...))
	addNode(in, "good", "", gpus(1, "profile=new")...)
	old := addNode(in, "old", "", gpus(1)...)
	addTemplate(in, "new", request(1, profile("new")))
	addPod(in, "a", "template:new")
	wantPlaces(t, in, usual, "a - the selector `"+profile("new")+"` fails on a device of node old, and kube-scheduler then tries no other node: "+
		"use has() to test for attributes that a device may lack, or write .?name.orValue(...)")
	old.Spec.Unschedulable = true // Its devices are not looked at then.
	wantPlaces(t, in, usual, "good: a")
}

func TestAnAffinityOfIntegersDoesNotEndThePlan(t *testing.T) {
	for requirements, want := range map[string]string{
		`{key: k, operator: Gt, values: ["2"]}, {key: k, operator: NotIn, values: ["3"]}`:                                        "4",
		`{key: k, operator: Lt, values: ["9"]}, {key: k, operator: NotIn, values: ["8", "7"]}`:                                   "6",
		`{key: k, operator: Gt, values: ["2"]}, {key: k, operator: Lt, values: ["4"]}, {key: k, operator: NotIn, values: ["3"]}`: "03",
		`{key: k, operator: Exists}, {key: k, operator: NotIn, values: ["true"]}`:                                                "true-2",
	} {
		in := withPods(2, machine("m", 1, "", gpus(2)...))
		set(t, &in.Pods[0].Spec, "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: ["+requirements+"]}]}}}")
		if got := wantPlaces(t, in, usual, "m: a b").NodeClaims[0].Labels["k"]; got != want {
			t.Errorf("%s: %q, want %q", requirements, got, want)
		}
	}
}

func TestPriceDecidesAmongPlans(t *testing.T) {
	one, four, eight := machine("one", 1.3, "", gpus(1)...), machine("four", 4.6, "", gpus(4)...), machine("eight", 55, "", gpus(8)...)
	plan := wantPlaces(t, withPods(8, one, eight), usual, "one: a", "one: b", "one: c", "one: d", "one: e", "one: f", "one: g", "one: h")
	if *plan.Totals.Price != 10.4 || *plan.Totals.FirstFitPrice != 55 || plan.LowerBound.Price != 10.4 {
		t.Errorf("price %v, of first fit %v, at least %v", *plan.Totals.Price, *plan.Totals.FirstFitPrice, plan.LowerBound.Price)
	}
	// Four in one node cost 4.60 and not 5.20; the other two 2.60 and not 4.60.
	wantPlaces(t, withPods(6, one, four, eight), usual, "four: a b c d", "one: e", "one: f")
	// At the same price, fewer nodes.
	wantPlaces(t, withPods(2, one, machine("two", 2.6, "", gpus(2)...)), usual, "two: a b")

	unknown := machine("unknown", 0, "", gpus(8)...)
	wantPlaces(t, withPods(2, one, unknown), usual, "one: a", "one: b")
	if plan := wantPlaces(t, withPods(2, unknown), usual, "unknown: a b"); plan.Totals.Price != nil || plan.NodeClaims[0].Price != nil {
		t.Error("an unknown price is given as a number")
	}
}

func TestOfferings(t *testing.T) {
	const spotA, onDemandB = "{zone: a, capacityType: spot, price: 1}", "{zone: b, capacityType: on-demand, price: 3}"
	for name, test := range map[string]struct {
		offerings, second string
		price             float64
		want              []string
	}{
		"the cheapest":       {onDemandB + "," + spotA, "", 2, []string{"m a spot: a", "m a spot: b"}},
		"a pod wants a zone": {spotA + "," + onDemandB, zone + ": b", 4, []string{"m a spot: a", "m b on-demand: b"}},
		"no cross product": {spotA + "," + onDemandB, zone + ": b, karpenter.sh/capacity-type: spot", 1, []string{"m a spot: a",
			"b - m: label topology.kubernetes.io/zone: a is not what the selectors ask for (in [b]); or label karpenter.sh/capacity-type: on-demand is not what the selectors ask for (in [spot])"}},
		"a reservation runs out": {"{zone: a, capacityType: reserved, reservation: r, count: 1, price: 0}," + onDemandB, "", 3, []string{"m a reserved: a", "m b on-demand: b"}},
		"unavailable":            {"{zone: a, capacityType: spot, price: 1, unavailable: true}," + onDemandB, "", 6, []string{"m b on-demand: a", "m b on-demand: b"}},
		"price unknown":          {"{zone: a, capacityType: spot}," + onDemandB, "", 6, []string{"m b on-demand: a", "m b on-demand: b"}},
	} {
		t.Run(name, func(t *testing.T) {
			in := withPods(2, machine("m", 0, "", gpus(1)...))
			set(t, &in.InstanceTypes[0].Offerings, "["+test.offerings+"]")
			set(t, &in.Pods[1].Spec.NodeSelector, "{"+test.second+"}")
			if got := *wantPlaces(t, in, usual, test.want...).Totals.Price; got != test.price {
				t.Errorf("price %v, want %v", got, test.price)
			}
		})
	}
}

func TestPoolsGoByWeightUpToTheirLimits(t *testing.T) {
	in := withPods(6, machine("m", 9, "", gpus(2)...), machine("m", 1, "", gpus(2)...))
	set(t, in.InstanceTypes[0], "{Pool: {Name: heavy, Weight: 1, Limits: {gpus: 3}}, Capacity: {gpus: 2}}")
	set(t, in.InstanceTypes[1], "{Pool: {Name: light, Limits: {gpus: 2}}, Capacity: {gpus: 2}}")
	wantPlaces(t, in, usual, "heavy m: a b", "light m: c d",
		"e - m: the limit of NodePool heavy on gpus leaves no room for it; or the limit of NodePool light on gpus leaves no room for it", "f - like e")
	in.Pods = in.Pods[:1]
	in.Pods[0].Spec.NodeSelector = map[string]string{"trusted": "yes"}
	wantPlaces(t, in, usual, "a - m: label trusted: (absent) is not what the selectors ask for (in [yes])")
}

func TestNoSecondNodeIsPlannedWhileTheFirstHasNotPublished(t *testing.T) {
	for published := range 3 { // Its two GPUs are promised once, whatever it has published.
		in := withPods(3, machine("m", 1, "", gpus(2)...))
		addNode(in, "young", "", gpus(published)...).Labels[corev1.LabelInstanceTypeStable] = "m"
		in.Nodes[0].CreationTimestamp = now
		wantPlaces(t, in, simulate.Options{Now: now.Add(time.Minute)}, "young: a b", "m: c")
		if published == 1 { // After an hour the other GPU is lost, not late.
			wantPlaces(t, in, simulate.Options{Now: now.Add(time.Hour)}, "young: a", "m: b c")
		}
	}
}

func TestClaimsAreFreedAsPostFilterWould(t *testing.T) {
	in := newInput(machine("m", 1, "", gpus(1)...))
	addPod(in, "a", "claim:stranded")
	claim := hold(addClaim(in, "stranded", request(1)), "gone", "gpu-0")
	claim.Status.Allocation.NodeSelector = onlyOn(corev1.LabelHostname, "gone")
	wantPlaces(t, in, usual, "m: a")
	claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", UID: "other"}}
	wantPlaces(t, in, usual, "a - m: allocated claim default/stranded cannot be used on nodes with label kubernetes.io/hostname: (new node)")

	in = newInput()
	in.Classes[0].Spec.ExtendedResourceName = new("example.com/gpu")
	addNode(in, "n", "", gpus(1)...)
	pod := addPod(in, "a")
	set(t, &pod.Spec.Containers[0], "resources: {requests: {example.com/gpu: 1}}")
	set(t, hold(addClaim(in, "left-over", request(1)), "n", "gpu-0", pod),
		`metadata: {annotations: {resource.kubernetes.io/extended-resource-claim: "true"}, ownerReferences: [{uid: pod/a, controller: true}]}`)
	wantPlaces(t, in, usual, "n: a")
}

func TestOfThreeHundredPodsOnOneClaim256ArePlaced(t *testing.T) {
	in := newInput(machine("m", 1, "", gpus(1)...))
	addClaim(in, "one", request(1))
	for i := range 300 {
		addPod(in, fmt.Sprint("p", i), "claim:one")
	}
	plan := makePlan(t, in, "")
	if plan.Totals.OnNodeClaims != 256 || plan.Totals.NotPlaced != 44 || plan.NotPlaced[0].Reason != "ResourceClaim one is reserved for 256 pods already, which is the maximum" {
		t.Errorf("%+v, %+v", plan.Totals, plan.NotPlaced[0])
	}
}

func TestANodeWithoutAllocatableTakesNothing(t *testing.T) {
	in := newInput()
	node := addNode(in, "n", "")
	requests(addPod(in, "a"), "1000")
	wantPlaces(t, in, usual, "a - n: it has no allocatable cpu")
	node.Status.Allocatable = nil
	wantPlaces(t, in, usual, "a - n: it has no status.allocatable, and so room for nothing")
}

func TestDaemonSetsTakeTheirPartWhereTheyRun(t *testing.T) {
	in := withPods(2, inZones(machine("m", 1, "4", gpus(2)...), "a"))
	requests(in.Pods[0], "2")
	requests(in.Pods[1], "2")
	set(t, &in.DaemonSets, "[{spec: {template: {spec: {nodeSelector: {"+zone+": a}, containers: [{resources: {limits: {cpu: 1}}}]}}}}]")
	wantPlaces(t, in, usual, "m a: a", "m a: b")
	inZones(in.InstanceTypes[0], "a", "b")
	wantPlaces(t, in, usual, "m b: a b")
}

func TestPlacesOfOtherPodsOnNewNodes(t *testing.T) {
	const required = ": {requiredDuringSchedulingIgnoredDuringExecution: [{labelSelector: {matchLabels: {app: x}}, topologyKey: "
	const spread = "topologySpreadConstraints: [{whenUnsatisfiable: DoNotSchedule, labelSelector: {matchLabels: {app: x}}, topologyKey: "
	const host = corev1.LabelHostname
	for spec, want := range map[string][]string{
		spread + zone + ", maxSkew: 1}]":                        {"m a: a c", "m b: b"},
		spread + host + ", maxSkew: 1}]":                        {"m a: a", "m a: b", "m a: c"},
		"affinity: {podAntiAffinity" + required + host + "}]}}": {"m a: a", "m a: b", "m a: c"},
		"affinity: {podAntiAffinity" + required + zone + "}]}}": {"m a: a", "m b: b", "c - m: pod anti-affinity: a pod with app=x is on a node with the same " + zone},
		"affinity: {podAffinity" + required + host + "}]}}":     {"m a: a b", "c - m: pod affinity: no pod with app=x is on a node with the same " + host},
		"containers: [{ports: [{hostPort: 80}]}]":               {"m a: a", "m a: b", "m a: c"},
	} {
		in := withPods(3, inZones(machine("m", 1, "", gpus(2)...), "a", "b"))
		for _, pod := range in.Pods {
			set(t, &pod.Spec, spec)
		}
		wantPlaces(t, in, usual, want...)
	}
	// The first pod follows the second into its zone.
	in := withPods(2, inZones(machine("m", 1, "", gpus(1)...), "a", "b"))
	in.Pods[0].Labels, in.Pods[1].Spec.NodeSelector = nil, map[string]string{zone: "b"}
	set(t, &in.Pods[0].Spec, "affinity: {podAffinity"+required+zone+"}]}}")
	wantPlaces(t, in, usual, "m b: b", "m b: a")
}

func TestVolumesOnNewNodes(t *testing.T) {
	in := withPods(4, inZones(machine("m", 1, "", gpus(8)...), "a", "b"))
	in.InstanceTypes[0].VolumeLimits = map[string]int{"disk": 1}
	set(t, in, `
Volumes: [{metadata: {name: v}, spec: {csi: {driver: disk, volumeHandle: v}, nodeAffinity: {required: {nodeSelectorTerms: [
  {matchExpressions: [{key: topology.ebs.csi.aws.com/zone, operator: In, values: [b]}]}]}}}}]
StorageClasses: [{metadata: {name: late}, provisioner: disk, volumeBindingMode: WaitForFirstConsumer}]
VolumeClaims:
- {metadata: {namespace: default, name: bound}, spec: {volumeName: v}}
- {metadata: {namespace: default, name: late}, spec: {storageClassName: late}, status: {phase: Pending}}`)
	for i, claim := range []string{"bound", "bound", "late", "lost"} {
		set(t, &in.Pods[i].Spec, "volumes: [{persistentVolumeClaim: {claimName: "+claim+"}}]")
	}
	wantPlaces(t, in, usual, "m b: a b", "m a: c", "d - PersistentVolumeClaim lost is missing: create it in the pod's namespace")
}

// busy has the nodes n0, n1 and so on with four GPUs each, and pods that hold the given numbers of GPUs.
func busy(nodes ...[]int) *simulate.Input {
	in := newInput(machine("m", 1, "", gpus(4)...))
	for i, pods := range nodes {
		node, next := addNode(in, fmt.Sprint("n", i), "", gpus(4)...).Name, 0
		for _, count := range pods {
			name := string(rune('a' + len(in.Pods)))
			pod := addPod(in, name, "claim:"+name)
			pod.Spec.NodeName, pod.OwnerReferences = node, []metav1.OwnerReference{{Kind: "ReplicaSet", Controller: new(true)}}
			allocation := hold(addClaim(in, name, request(int64(count))), node, "", pod).Status.Allocation
			allocation.NodeSelector, allocation.Devices.Results = onlyOn(corev1.LabelHostname, node), nil
			for range count {
				allocation.Devices.Results = append(allocation.Devices.Results, resourceapi.DeviceRequestAllocationResult{Driver: driver, Pool: node, Device: fmt.Sprint("gpu-", next)})
				next++
			}
		}
	}
	return in
}

func TestDrain(t *testing.T) {
	in := busy([]int{1, 2, 1}, []int{3})
	in.Pods[2].OwnerReferences[0].Kind = "DaemonSet"
	wantPlaces(t, in, simulate.Options{Drain: []string{"n0"}}, "n1: a", "m: b")
	wantPlaces(t, in, usual) // The input is as it was.
	if _, err := simulate.Make(t.Context(), in, simulate.Options{Drain: []string{"n9"}}); err == nil || err.Error() != `there is no node "n9" to drain` {
		t.Error(err)
	}
}

func TestConsolidate(t *testing.T) {
	all := simulate.Options{Consolidate: func(*corev1.Node) bool { return true }}
	// Trying n0 puts a on n1 and then fails. n1 has room for both pods of n2 only if that is undone.
	in := busy([]int{1, 3}, []int{2}, []int{1, 1}, nil)
	in.Pods[2].OwnerReferences = nil
	wantPlaces(t, in, all, "n1: d e", "remove n3 []", "remove n1 [] pod default/c: no controller would make it again",
		"remove n0 [] pod default/b fits on no other node", "remove n2 [{default d n1} {default e n1}]")

	in = busy([]int{1}, []int{1})
	in.Pods[0].Annotations = map[string]string{simulate.DoNotDisrupt: "true"}
	in.Pods[1].Status.Phase = corev1.PodRunning // No budget protects a pod that has not started.
	set(t, &in.DisruptionBudgets, "[{metadata: {namespace: default, name: all}, spec: {selector: {}}}]")
	wantPlaces(t, in, all, "remove n0 [] pod default/a: it has the annotation karpenter.sh/do-not-disrupt", "remove n1 [] pod default/b: PodDisruptionBudget all allows no disruption")

	in.DisruptionBudgets[0].Status.DisruptionsAllowed = 1
	in.DisruptionBudgets = append(in.DisruptionBudgets, in.DisruptionBudgets...)
	all.Consolidate = func(n *corev1.Node) bool { return n.Name == "n1" }
	wantPlaces(t, in, all, "remove n1 [] pod default/b: it has several PodDisruptionBudgets, so it cannot be evicted")
}

func TestAPodOfAFileDoesNotTakeTheGPUOfOneThatWaits(t *testing.T) {
	in := withPods(2, machine("m", 1, "", gpus(1)...))
	addNode(in, "n", "", gpus(1)...)
	in.Pods[1].CreationTimestamp = now
	wantPlaces(t, in, usual, "n: b", "m: a")
}
