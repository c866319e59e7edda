package gpumap_test

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/common/model"
	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/gpu/products"
	"apportion.dev/apportion/pkg/gpumap"
	"apportion.dev/apportion/pkg/plan/busynodes"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/reservation"
)

const driver = "gpu.apportion.dev"

func same(t *testing.T, want, got any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

// busy is a node of eight H100, four of which are in use: the first by namespace own, the others by secret.
func busy(t *testing.T, way busynodes.Way) *simulate.Input {
	inventory, err := busynodes.Inventory()
	if err != nil {
		t.Fatal(err)
	}
	uses := []busynodes.Use{
		{Whole: true}, {Shares: []resource.Quantity{resource.MustParse("20Gi"), resource.MustParse("10Gi")}},
		{Partitions: []busynodes.Partition{{Profile: "3g.40gb", Start: 4}}}, {Partitions: []busynodes.Partition{{Profile: "1g.10gb", Start: 6}}}, 7: {},
	}
	in := &simulate.Input{Nodes: []*corev1.Node{{}}, Slices: way.Objects("n", way.Slices(inventory, uses))}
	for i, result := range way.Results("n", inventory, uses) {
		namespace := []string{"own", "secret"}[min(i, 1)]
		claim := &resourceapi.ResourceClaim{Namespace: namespace, Name: fmt.Sprint(namespace, i), UID: types.UID(fmt.Sprint(i))}
		result.ShareID = &claim.UID
		claim.Status.Allocation = &resourceapi.AllocationResult{Devices: resourceapi.DeviceAllocationResult{Results: []resourceapi.DeviceRequestAllocationResult{result}}}
		in.Claims = append(in.Claims, claim)
	}
	return in
}

func outline(g gpumap.GPU) string {
	text := fmt.Sprint(g.State, " ", g.Parts, g.Fragments)
	for _, h := range g.Holds {
		text += fmt.Sprint(" ", h.Kind, h.Span)
	}
	return text
}

func TestHoldsLieWhereTheyAre(t *testing.T) {
	for _, way := range []busynodes.Way{{}, {Unavailable: true}} {
		n := gpumap.NodeOf(driver, "n", busy(t, way), fleet.GPUNodeStatus{})
		for i, want := range []string{
			"full {1 0 0 0 0} [] gpu{0 1}",
			"partial {0.3767 0.6233 0 0 0} [] share{0 0.2511} share{0.2511 0.1256}", // of 81559Mi
			"partial {0.5 0.5 0 0 0} [] partition{0.5 0.5}",
			"partial {0.125 0.75 0.125 0 0} [{0.875 0.125}] partition{0.75 0.125}", // No profile starts at the last slice.
			"free {0 1 0 0 0} []",
		} {
			same(t, want, outline(n.GPUs[i]))
			same(t, int64(81559<<20), n.GPUs[i].MemoryBytes)
		}
	}
}

func TestWhatIsBrokenOrBlocked(t *testing.T) {
	in := busy(t, busynodes.Way{})
	in.Nodes[0].Spec.Unschedulable = true
	in.TaintRules = []*resourceapi.DeviceTaintRule{{Spec: resourceapi.DeviceTaintRuleSpec{
		DeviceSelector: &resourceapi.DeviceTaintSelector{Device: new("gpu-b5886700")}, Taint: resourceapi.DeviceTaint{Key: driver + "/health", Value: "reset", Effect: "NoSchedule"},
	}}}
	status := fleet.GPUNodeStatus{Conditions: []metav1.Condition{{Type: fleet.StageHardware, Message: "GPU GPU-b5886700-7ee2-57ea-a843-54b8bde8d8da: Xid 95"}}}
	n := gpumap.NodeOf(driver, "n", in, status)
	same(t, "broken {0 0 0 0 1} [] gpu{0 1}", outline(n.GPUs[0]))
	same(t, &gpumap.Health{State: "ResetRequired", Action: "reset", Cause: "Xid 95"}, n.GPUs[0].Health)
	same(t, "blocked {0.5 0 0 0.5 0} [] partition{0.5 0.5}", outline(n.GPUs[2]))

	totals := gpumap.TotalsOf(&gpumap.Map{Nodes: []*gpumap.Node{n}})
	same(t, []gpumap.Sum{{Name: "secret", Used: 1.0017}, {Name: "own"}}, totals.Namespaces)

	// The kubelet plugin runs, and finds no GPU.
	in.Slices = []*resourceapi.ResourceSlice{{Spec: resourceapi.ResourceSliceSpec{Driver: driver, Pool: resourceapi.ResourcePool{Name: "n", ResourceSliceCount: 1}}}}
	n = gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{})
	same(t, []any{4, "Withdrawn"}, []any{len(n.GPUs), n.GPUs[0].Health.State})
	if in.Claims = nil; gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{}) != nil {
		t.Error("a node without GPUs is on the map")
	}
}

func TestAPartitionsFaultMarksOnlyThatPartition(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "n", GPUs: 1})
	c.AddPod(plantest.Pod{Name: "hit", Node: "n", Wants: plantest.Partition("1g.10gb"), AtSlice: new(0)})
	c.AddPod(plantest.Pod{Name: "spared", Node: "n", Wants: plantest.Partition("3g.40gb"), AtSlice: new(4)})
	in := c.Input()
	hit := in.Claims[0].Status.Allocation.Devices.Results[0].Device
	taint := func(action string, device *string) gpumap.GPU {
		in.TaintRules = []*resourceapi.DeviceTaintRule{{Spec: resourceapi.DeviceTaintRuleSpec{
			DeviceSelector: &resourceapi.DeviceTaintSelector{Device: device}, Taint: resourceapi.DeviceTaint{Key: driver + "/health", Value: action, Effect: "None"},
		}}}
		return gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{}).GPUs[0]
	}

	g := taint("reset", &hit)
	same(t, []any{gpumap.Partial, 0.625, []string{hit}, true, false}, []any{g.State, g.Used, g.Health.Partitions, g.Holds[0].Faulty, g.Holds[1].Faulty})
	g = taint("reset", nil)
	same(t, []any{gpumap.Broken, 0, false}, []any{g.State, len(g.Health.Partitions), g.Holds[0].Faulty})
	if g = taint("degraded", nil); g.State != gpumap.Partial || !strings.Contains(g.Health.Cause, "`apportion health`") || !strings.Contains(g.Health.Cause, "reset it after") {
		t.Errorf("a degraded GPU is %s, with %+v", g.State, g.Health)
	}
}

// The kubelet removes the slices of a plugin that has stopped, and the next plugin writes them one by one.
func TestGPUsAreNotBrokenWhileTheirPluginIsReplaced(t *testing.T) {
	for _, written := range []int{0, 1} {
		in := busy(t, busynodes.Way{})
		in.Slices = in.Slices[:written]

		n := gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{})
		same(t, []any{gpumap.Blocked, true}, []any{n.GPUs[0].State, n.GPUs[0].Note != ""})
		totals := gpumap.TotalsOf(&gpumap.Map{Nodes: []*gpumap.Node{n}})
		same(t, []float64{4, 0, 0, 0}, []float64{totals.Used + totals.Blocked, totals.Broken, totals.Free, totals.Fragmented})
	}
}

func TestTotalsAndWhatAViewerSeesOfThem(t *testing.T) {
	n := gpumap.NodeOf(driver, "n", busy(t, busynodes.Way{}), fleet.GPUNodeStatus{})
	n.Problem = "it waits for secret/pod"
	m := gpumap.Map{Nodes: []*gpumap.Node{n}, Pending: []gpumap.Pending{{Namespace: "secret"}}, Usage: map[string]gpumap.Usage{n.GPUs[2].UUID: {Idle: true}}}
	m.Totals = gpumap.TotalsOf(&m)
	same(t, gpumap.Sum{GPUs: 8, Used: 2.0017, Free: 5.8733, Fragmented: 0.125, Idle: 0.5}, m.Totals.Sum)
	seen := m.For(func(namespace string) bool { return namespace == "own" })
	same(t, []gpumap.Sum{{Used: 1.0017, Idle: 0.5}, {Name: "own", Used: 1}}, seen.Totals.Namespaces)
	if text, err := json.Marshal(seen); err != nil || strings.Contains(string(text), "secret") || !strings.Contains(string(text), "own0") {
		t.Errorf("%v: %s", err, text)
	}
	same(t, "secret", n.GPUs[1].Holds[0].Namespace)
}

func TestAChangeHasWhatDiffers(t *testing.T) {
	kept, changed := &gpumap.Node{Name: "a"}, &gpumap.Node{Name: "b", Zone: "z"}
	before := gpumap.Map{Nodes: []*gpumap.Node{kept, {Name: "b"}, {Name: "c"}}, Pending: []gpumap.Pending{{}}, History: []gpumap.Sample{{}}}
	now := gpumap.Map{Nodes: []*gpumap.Node{kept, changed}, Pending: []gpumap.Pending{}, History: before.History}
	same(t, gpumap.Change{Nodes: []*gpumap.Node{changed}, Pending: []gpumap.Pending{}, Removed: []string{"c"}}, now.Since(&before))
}

func TestAPlannedShareLiesBehindThoseThatAreThere(t *testing.T) {
	share := simulate.Device{Driver: driver, Pool: "n", Device: "gpu-b5886701", Consumed: map[resourceapi.QualifiedName]resource.Quantity{"memory": resource.MustParse("10Gi")}}
	plan := &simulate.Plan{Nodes: []simulate.NodePods{{Name: "n", Pods: []simulate.Pod{{Namespace: "own", Name: "p", Claims: []simulate.Claim{{Name: "c", Devices: []simulate.Device{share}}}}}}}}
	same(t, map[string][]gpumap.Hold{"n/gpu-b5886701": {{
		Start: 0.3767, Size: 0.1256, Kind: "share", Memory: "10Gi", Namespace: "own", Pods: []gpumap.Pod{{Name: "p"}},
	}}}, gpumap.WhatIfOf(driver, busy(t, busynodes.Way{}), plan, gpumap.Everything).Taken)
}

func TestABusyPartitionCountsByItsPartOfTheComputeSlices(t *testing.T) {
	// From "Supported GPUs" in NVIDIA's MIG User Guide.
	slicesOf := map[string]int{
		"NVIDIA RTX PRO 4500 Blackwell Server Edition": 2, "NVIDIA RTX PRO 5000 Blackwell": 2,
		"NVIDIA RTX PRO 6000 Blackwell Max-Q Workstation Edition": 4, "NVIDIA H20": 7, "NVIDIA RTX 6000D": 2,
	}
	for _, product := range products.All() {
		if product.MIG != nil {
			for _, profile := range product.MIG.Profiles {
				slicesOf[product.ProductName] = max(slicesOf[product.ProductName], profile.Slices)
			}
		}
	}
	for name, count := range slicesOf {
		usage := gpumap.UsageOf(model.Vector{{Value: 1, Metric: model.Metric{
			model.MetricNameLabel: "DCGM_FI_PROF_GR_ENGINE_ACTIVE", "UUID": "a", "GPU_I_ID": "1", "GPU_I_PROFILE": "1g.24gb",
			"modelName": model.LabelValue(name),
		}}})
		if got := *usage["a"].Utilization; math.Abs(got-1/float64(count)) > 0.001 {
			t.Errorf("one busy slice of an %s is %g of it, want one in %d", name, got, count)
		}
	}
}

func TestUsageOfGPUsAndOfPartitions(t *testing.T) {
	sample := func(name, uuid, profile model.LabelValue, value float64) *model.Sample {
		return &model.Sample{Value: model.SampleValue(value), Metric: model.Metric{"__name__": "DCGM_FI_" + name, "UUID": uuid, "GPU_I_ID": profile, "GPU_I_PROFILE": profile}}
	}
	same(t, map[string]gpumap.Usage{"a": {Utilization: new(0.04)}, "b": {Utilization: new(0.4), MemoryBytes: new(float64(3 << 20))}}, gpumap.UsageOf(model.Vector{
		sample("DEV_GPU_UTIL", "a", "", 4), sample("DEV_GPU_UTIL", "a", "", 4), sample("DEV_GPU_UTIL", "c", "", math.NaN()),
		sample("PROF_GR_ENGINE_ACTIVE", "b", "3g.40gb", 0.7), sample("PROF_GR_ENGINE_ACTIVE", "b", "1g.10gb", 0.7),
		sample("DEV_FB_USED", "b", "3g.40gb", 2), sample("DEV_FB_USED", "b", "1g.10gb", 1),
	}))
}

func TestAReservationAndAGPUThatIsBeingEmptiedAreNoFaults(t *testing.T) {
	in, until := busy(t, busynodes.Way{}), time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	node, err := reservation.Write(in.Nodes[0], reservation.Record{Pods: []reservation.Pod{{Namespace: "secret", Name: "a"}, {Namespace: "own", Name: "b"}}, Value: "u", Deadline: until})
	if err != nil {
		t.Fatal(err)
	}
	in.Nodes[0] = node
	for _, slice := range in.Slices {
		for i, d := range slice.Spec.Devices {
			if strings.HasPrefix(d.Name, "gpu-b5886701") {
				slice.Spec.Devices[i].Taints = []resourceapi.DeviceTaint{{Key: driver + "/cordoned", Effect: "NoSchedule"}}
			}
		}
	}
	n := gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{})
	same(t, []any{"", "", false, true, gpumap.Blocked, (*gpumap.Health)(nil)}, []any{n.Closed, n.Problem, n.GPUs[0].Emptying, n.GPUs[1].Emptying, n.GPUs[1].State, n.GPUs[1].Health})
	seen := gpumap.Map{Nodes: []*gpumap.Node{n}}.For(func(namespace string) bool { return namespace == "own" })
	same(t, &gpumap.Reservation{Pods: []gpumap.PodName{{Namespace: "own", Name: "b"}}, Until: until}, seen.Nodes[0].Reserved)
	same(t, &gpumap.Reservation{Pods: []gpumap.PodName{{Namespace: "secret", Name: "a"}, {Namespace: "own", Name: "b"}}, Until: until}, n.Reserved)

	node.Annotations[reservation.Annotation] = "damaged"
	same(t, &gpumap.Reservation{}, gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{}).Reserved)
}

func TestAnNVIDIADriverThatHangsOrRefusesIsExplainedToAllViewers(t *testing.T) {
	for _, test := range []struct {
		reason  fleet.Reason
		devices string
		state   gpumap.State
		free    float64
		remedy  string
	}{
		{fleet.NVMLNotAnswering, "", gpumap.Blocked, 0, "kernel log"},
		{fleet.PartitionsRefused, "mig", gpumap.Free, 1, "CDMM"},
	} {
		in := busy(t, busynodes.Way{})
		for _, slice := range in.Slices {
			for i, d := range slice.Spec.Devices {
				if strings.HasPrefix(*d.Attributes["type"].StringValue, test.devices) {
					slice.Spec.Devices[i].Taints = []resourceapi.DeviceTaint{{Key: driver + "/not-ready", Value: string(test.reason), Effect: "NoSchedule"}}
				}
			}
		}

		seen := gpumap.Map{Nodes: []*gpumap.Node{gpumap.NodeOf(driver, "n", in, fleet.GPUNodeStatus{})}}.For(func(namespace string) bool { return namespace == "own" })
		g := seen.Nodes[0].GPUs[7]
		if g.State != test.state || g.Free != test.free || g.Health != nil || !strings.Contains(g.Note, test.remedy) {
			t.Errorf("%s: the unused GPU is %+v", test.reason, g)
		}
	}
}

func TestAnIdleShareBesideABusyOneCountsAsIdle(t *testing.T) {
	g := gpumap.GPU{UUID: "a"}
	var samples model.Vector
	for name, seconds := range map[string]model.SampleValue{"idle": 60, "pausing": 59, "busy": 0} {
		g.Holds = append(g.Holds, gpumap.Hold{Size: 0.25, Namespace: name})
		samples = append(samples, &model.Sample{Value: seconds, Metric: model.Metric{"__name__": "apportion_idle_seconds", "UUID": "a", "uuid": "a", "namespace": model.LabelValue(name)}})
	}

	totals := gpumap.TotalsOf(&gpumap.Map{Nodes: []*gpumap.Node{{GPUs: []gpumap.GPU{g}}}, Usage: gpumap.UsageOf(samples)})
	same(t, 0.25, totals.Idle)
	same(t, gpumap.Sum{Name: "idle", Used: 0.25, Idle: 0.25}, totals.Namespaces[1])

	for viewer, want := range map[string]int{"idle": 1, "busy": 0} {
		seen := gpumap.Map{Usage: gpumap.UsageOf(samples)}.For(func(namespace string) bool { return namespace == viewer })
		same(t, want, len(seen.Usage["a"].IdleHolds))
	}

	// All viewers share one map.
	shared := gpumap.Map{Usage: gpumap.UsageOf(samples)}
	shared.For(func(namespace string) bool { return namespace == "busy" })
	same(t, gpumap.UsageOf(samples), shared.Usage)
}

func TestAWhatIfAnswersFirstAboutThePastedPods(t *testing.T) {
	w := gpumap.WhatIf{Summary: "all", Plan: &simulate.Plan{
		Nodes:      []simulate.NodePods{{Name: "n", Pods: []simulate.Pod{{Namespace: "own", Name: "model"}}}},
		NodeClaims: []simulate.NodeClaim{{Pods: []simulate.Pod{{Namespace: "other", Name: "model"}}}},
		Totals:     simulate.Totals{Pods: 2},
	}}
	w.LeadWith([]*corev1.Pod{{Namespace: "own", Name: "model"}})

	same(t, []string{"own/model on n", "Your pods: 1 on nodes that exist, 0 on new nodes, 0 not placed", "all"}, append(w.Pasted, w.Summary, w.Overall))
}

func TestAWhatIfCountsDrainedPodsWhereThePlanPutsThem(t *testing.T) {
	w := gpumap.WhatIf{Plan: &simulate.Plan{
		NodeClaims: []simulate.NodeClaim{{Pods: []simulate.Pod{{Name: "moves"}}}},
		NotPlaced:  []simulate.NotPlaced{{Name: "stranded"}},
		Totals:     simulate.Totals{Pods: 2},
	}}
	on := func(name string, phase corev1.PodPhase) *corev1.Pod {
		return &corev1.Pod{Name: name, Spec: corev1.PodSpec{NodeName: "n"}, Status: corev1.PodStatus{Phase: phase}}
	}
	w.LeadWith([]*corev1.Pod{on("moves", corev1.PodRunning), on("stranded", corev1.PodRunning), on("stays", corev1.PodRunning), on("done", corev1.PodSucceeded)})

	same(t, "Your pods: 0 on nodes that exist, 1 on new nodes, 1 not placed, 1 staying on their nodes", w.Summary)
}

func TestAWhatIfOfRunningPodsDoesNotLeadWithOtherPods(t *testing.T) {
	w := gpumap.WhatIf{Summary: "all", Plan: &simulate.Plan{Totals: simulate.Totals{Pods: 1}}}
	w.LeadWith([]*corev1.Pod{{Spec: corev1.PodSpec{NodeName: "n"}}})

	same(t, "Your pods: 0 on nodes that exist, 0 on new nodes, 0 not placed, 1 staying on their nodes", w.Summary)
}

func TestIdleHoldersAreFoundWithoutTheirNames(t *testing.T) {
	g := gpumap.GPU{UUID: "a"}
	var samples model.Vector
	for name, seconds := range map[string]model.SampleValue{"idle": 60, "busy": 0, "gone": 60} {
		if name != "gone" {
			holder := gpumap.Holder{Namespace: "team", Claim: "c", Request: name, ID: gpumap.HoldID{ClaimUID: "uid", Device: "gpu-a", ShareID: name}}
			g.Holds = append(g.Holds, gpumap.Hold{Size: 0.25, Holder: holder})
		}
		samples = append(samples, &model.Sample{Value: seconds, Metric: model.Metric{
			"__name__": "apportion_idle_seconds", "UUID": "a", "uuid": "a", "claim_uid": "uid", "device": "gpu-a", "share_id": model.LabelValue(name),
		}})
	}

	usage := gpumap.UsageOf(gpumap.NameHolders(samples, []*gpumap.Node{{GPUs: []gpumap.GPU{g}}}))
	same(t, []gpumap.IdleHold{{UUID: "a", Namespace: "team", Claim: "c", Request: "idle"}}, usage["a"].IdleHolds)
}
