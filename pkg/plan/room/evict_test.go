package room_test

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/room"
	"apportion.dev/apportion/pkg/plan/simulate"
)

type (
	pods = []plantest.Pod
	spec = plantest.Pod
)

var (
	oneGPU    = plantest.GPUs(1)
	share     = plantest.Share
	partition = plantest.Partition
	needsGPU  = spec{Wants: oneGPU}
)

func on(gpus ...int) []int { return gpus }

func TestOrderOfVictims(t *testing.T) {
	checkExamples(t, evictionOf, []example{
		{
			name: "the lowest highest priority, however many", nodes: nodesWith(2), urgent: needsGPU, want: "a: s1 s2",
			pods: pods{{Name: "whole", Wants: oneGPU, Priority: 5}, {Name: "s1", Wants: share("10Gi"), Priority: 4}, {Name: "s2", Wants: share("10Gi"), Priority: 4}},
		},
		{
			name: "a pod of negative priority does not lower the sum", nodes: nodesWith(2), urgent: needsGPU, want: "a: whole",
			pods: pods{{Name: "whole", Wants: oneGPU, Priority: -10}, {Name: "s1", Wants: share("10Gi"), Priority: -10}, {Name: "s2", Wants: share("10Gi"), Priority: -500}},
		},
		{
			name: "the lowest sum", nodes: nodesWith(1, 1), urgent: needsGPU, want: "b: b1 b2",
			pods: pods{
				{Name: "a1", Wants: share("10Gi"), Priority: 5}, {Name: "a2", Wants: share("10Gi"), Priority: 3},
				{Name: "b1", Node: "b", Wants: share("10Gi"), Priority: 5}, {Name: "b2", Node: "b", Wants: share("10Gi"), Priority: 2},
			},
		},
		{
			name: "the latest start among those of the highest priority", nodes: nodesWith(1, 1), urgent: needsGPU, want: "b: b1 b2",
			pods: pods{
				{Name: "a1", Wants: share("10Gi"), Priority: 5, Age: 3 * time.Hour}, {Name: "a2", Wants: share("10Gi"), Age: time.Minute},
				{Name: "b1", Node: "b", Wants: share("10Gi"), Priority: 5, Age: 2 * time.Hour}, {Name: "b2", Node: "b", Wants: share("10Gi"), Age: 9 * time.Hour},
			},
		},
		{
			name: "the first node by name", nodes: []plantest.Node{{Name: "n10", GPUs: 1}, {Name: "n9", GPUs: 1}}, urgent: needsGPU, want: "n9: y",
			pods: pods{{Name: "x", Wants: oneGPU}, {Name: "y", Node: "n9", Wants: oneGPU}},
		},
		{
			name: "one large share, where kube-scheduler would spare it and end two", urgent: spec{Wants: share("36Gi")}, want: "a: large",
			pods: pods{{Name: "large", Wants: share("36Gi"), Age: 9 * time.Hour}, {Name: "s1", Wants: share("20Gi")}, {Name: "s2", Wants: share("20Gi")}},
		},
		{
			name: "a pod with two GPUs counts once", nodes: nodesWith(4), urgent: spec{Wants: plantest.GPUs(2)}, want: "a: pair",
			pods: pods{{Name: "x", Wants: oneGPU}, {Name: "y", Wants: oneGPU}, {Name: "pair", Wants: plantest.GPUs(2), Age: 9 * time.Hour}},
		},
		{
			name: "the victim that also frees the CPU", nodes: nodesWith(2), urgent: spec{Wants: oneGPU, CPU: "30"}, want: "a: heavy",
			pods: pods{{Name: "light", Wants: oneGPU}, {Name: "heavy", Wants: oneGPU, CPU: "30", Age: 9 * time.Hour}, {Name: "cpu", CPU: "30"}},
		},
	})
}

func TestEvictionForDevices(t *testing.T) {
	twoOld := pods{{Name: "x", Wants: oneGPU, Age: time.Minute}, {Name: "y", Wants: oneGPU, Age: 9 * time.Hour}}
	unannotated := func(in *simulate.Input) {
		for _, slice := range in.Slices {
			slice.Annotations = nil
		}
	}
	checkExamples(t, evictionOf, []example{
		{name: "a withdrawn partition", pods: pods{{Name: "x", Wants: oneGPU}}, urgent: spec{Wants: partition("1g.10gb")}, want: "a: x"},
		{name: "an assumed partition", pods: pods{{Name: "x", Wants: oneGPU}}, urgent: spec{Wants: partition("1g.10gb")}, edit: unannotated, want: "a: x (assumed)"},
		{
			name: "no assumption if asked", pods: pods{{Name: "x", Wants: oneGPU}}, urgent: spec{Wants: partition("1g.10gb")}, edit: unannotated,
			options: room.Options{KnownOnly: true}, want: "NoNode",
		},
		{name: "a whole GPU needs no assumption", pods: pods{{Name: "x", Wants: oneGPU}}, urgent: needsGPU, edit: unannotated, want: "a: x"},
		{
			name: "the placement with the fewest partitions", urgent: spec{Wants: partition("3g.40gb")}, want: "a: p4",
			pods: pods{
				{Name: "p0", Wants: partition("1g.10gb"), AtSlice: new(0)}, {Name: "p1", Wants: partition("1g.10gb"), AtSlice: new(1)},
				{Name: "p4", Wants: partition("1g.10gb"), AtSlice: new(4), Age: 9 * time.Hour},
			},
		},
		{
			name: "the second choice, if that is cheaper", urgent: spec{Wants: plantest.FirstAvailable(oneGPU, share("30Gi"))}, want: "a: s2",
			pods: pods{{Name: "s1", Wants: share("35Gi"), Priority: 1}, {Name: "s2", Wants: share("35Gi")}},
		},
		{name: "nvidia.com/gpu on both sides", pods: pods{{Name: "x", ExtendedGPUs: 1}}, urgent: spec{ExtendedGPUs: 1}, want: "a: x"},
		{
			name: "nvidia.com/gpu of a device plugin", urgent: spec{ExtendedGPUs: 1}, want: "a: x",
			nodes: []plantest.Node{{Name: "a", GPUs: 1, Edit: func(n *corev1.Node) { n.Status.Allocatable[devicemodel.ResourceGPU] = resource.MustParse("1") }}},
			pods:  pods{{Name: "x", ExtendedGPUs: 1}}, edit: func(in *simulate.Input) { in.Claims, in.Slices = nil, nil },
		},
		{
			name: "all users of a claim", urgent: needsGPU, want: "a: u1 u2",
			pods: pods{{Name: "u1", Wants: oneGPU, SharedClaim: "c"}, {Name: "u2", Wants: oneGPU, SharedClaim: "c"}},
		},
		{
			name: "a claim with a consumer that is no pod", pods: pods{{Name: "x", Wants: oneGPU}}, urgent: needsGPU, want: "NoNode",
			edit: func(in *simulate.Input) {
				status := &claimNamed(in, "x-gpu").Status
				status.ReservedFor = append(status.ReservedFor, resourceapi.ResourceClaimConsumerReference{APIGroup: "example.com", Resource: "things", UID: "thing"})
			},
		},
		{
			name: "a claim that is reserved for a pending pod too", urgent: needsGPU, want: "NoNode",
			pods: pods{{Name: "u1", Wants: oneGPU, SharedClaim: "c"}, {Name: "u2", Wants: oneGPU, SharedClaim: "c"}},
			edit: func(in *simulate.Input) { podNamed(in, "u2").Spec.NodeName = "" },
		},
		{name: "admin access holds nothing", pods: pods{{Name: "watch", Wants: plantest.AdminAccess()}, {Name: "x", Wants: oneGPU}}, urgent: needsGPU, want: "a: x"},
		{
			name: "the pod's claim has its GPU already, and only CPU is short", nodes: nodesWith(1, 1), urgent: spec{Wants: oneGPU, SharedClaim: "c", CPU: "30"}, want: "a: cpu",
			pods: pods{{Name: "user", Wants: oneGPU, SharedClaim: "c", Priority: 100}, {Name: "cpu", CPU: "60"}},
		},
		{
			name: "not for a tainted GPU", nodes: nodesWith(2), pods: twoOld, urgent: needsGPU, want: "a: y",
			edit: func(in *simulate.Input) {
				in.TaintRules = []*resourceapi.DeviceTaintRule{{Spec: resourceapi.DeviceTaintRuleSpec{
					DeviceSelector: &resourceapi.DeviceTaintSelector{Device: new("gpu-00000000")},
					Taint:          resourceapi.DeviceTaint{Key: "broken", Effect: resourceapi.DeviceTaintEffectNoSchedule},
				}}}
			},
		},
		{
			name: "one GPU by its UUID, among nodes that are alike", nodes: nodesWith(2, 2), urgent: needsGPU, want: "b: w",
			pods: slices.Concat(twoOld, pods{{Name: "v", Node: "b", Wants: oneGPU}, {Name: "w", Node: "b", Wants: oneGPU, Age: 9 * time.Hour}}),
			edit: selecting(`device.attributes["gpu.apportion.dev"].uuid == "GPU-00000001-0000-0000-0000-000000000001"`),
		},
	})
}

// selecting gives the pending pod's request a selector.
func selecting(expression string) func(*simulate.Input) {
	return func(in *simulate.Input) {
		claimNamed(in, "urgent-gpu").Spec.Devices.Requests[0].Exactly.Selectors = []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}}
	}
}

func TestEvictionAndOtherRules(t *testing.T) {
	checkExamples(t, evictionOf, []example{
		{
			name: "the pod's affinity keeps a victim", nodes: nodesWith(2), urgent: spec{Wants: oneGPU, Edit: beside("cache")}, want: "a: other",
			pods: pods{{Name: "cache", Wants: oneGPU, Labels: app("cache")}, {Name: "other", Wants: oneGPU, Priority: 50}},
		},
		{
			name: "an affinity for the only victim", urgent: spec{Wants: oneGPU, Edit: beside("cache")}, want: "NoNode",
			pods: pods{{Name: "cache", Wants: oneGPU, Labels: app("cache")}},
		},
		{
			name: "anti-affinity in both directions, and a port", want: "a: hated hating port x",
			urgent: spec{Wants: oneGPU, Labels: app("urgent"), Edit: func(pod *corev1.Pod) { awayFrom("hated")(pod); withPort(pod) }},
			pods: pods{
				{Name: "x", Wants: oneGPU}, {Name: "idle"}, {Name: "hated", Labels: app("hated")}, {Name: "hating", Edit: awayFrom("urgent")}, {Name: "port", Edit: withPort},
			},
		},
		{
			name: "not on a tainted node", urgent: needsGPU, want: "b: y",
			nodes: []plantest.Node{{Name: "a", GPUs: 1, Taints: []corev1.Taint{{Key: "reserved", Effect: corev1.TaintEffectNoSchedule}}}, {Name: "b", GPUs: 1}},
			pods:  pods{{Name: "x", Wants: oneGPU}, {Name: "y", Node: "b", Wants: oneGPU, Priority: 9}},
		},
		{
			name: "only on the nodes of the options", nodes: nodesWith(1, 1), urgent: needsGPU, want: "b: y",
			pods:    pods{{Name: "x", Wants: oneGPU}, {Name: "y", Node: "b", Wants: oneGPU, Priority: 9}},
			options: room.Options{Nodes: func(n *corev1.Node) bool { return n.Name == "b" }},
		},
		{
			name: "a budget across victims", nodes: nodesWith(3), urgent: spec{Wants: plantest.GPUs(2)}, want: "a: other web2",
			budgets: []plantest.Budget{{Name: "web", Labels: app("web"), Allowed: 1}},
			pods:    pods{{Name: "web1", Wants: oneGPU, Labels: app("web"), Priority: 1}, {Name: "web2", Wants: oneGPU, Labels: app("web")}, {Name: "other", Wants: oneGPU, Priority: 50}},
		},
	})
}

func TestReasonsForNoEviction(t *testing.T) {
	held := pods{{Name: "x", Wants: oneGPU, Labels: app("web")}}
	vanish := func(in *simulate.Input) { in.Pods = in.Pods[1:] }
	nominated := func(pod *corev1.Pod) { pod.Status.NominatedNodeName = "a" }
	checkExamples(t, evictionOf, []example{
		{name: "it fits", nodes: nodesWith(1, 1), pods: held, urgent: needsGPU, want: "FitsAlready b"},
		{name: "a terminating pod makes room", nodes: nodesWith(2), pods: pods{held[0], {Name: "y", Wants: oneGPU, Priority: 500, Terminating: true}}, urgent: needsGPU, want: "a:"},
		{name: "it fits without the terminating pod's room", nodes: nodesWith(1, 1), pods: pods{{Name: "y", Wants: oneGPU, Terminating: true}}, urgent: needsGPU, want: "FitsAlready b"},
		{name: "a finished pod's claim", pods: held, urgent: needsGPU, edit: func(in *simulate.Input) { in.Pods[0].Status.Phase = corev1.PodSucceeded }, want: "a:"},
		{name: "a deleted pod's claim", pods: held, urgent: needsGPU, edit: vanish, options: room.Options{AllPods: true}, want: "a:"},
		{name: "a claim whose pod is not in the files", pods: held, urgent: needsGPU, edit: vanish, want: "NoNode"},
		{name: "too large", pods: held, urgent: spec{Wants: plantest.GPUs(2)}, want: "NoNode"},
		{name: "equal priority", pods: pods{{Name: "s", Wants: share("1Gi")}, {Name: "x", Wants: share("1Gi"), Priority: 100}}, urgent: needsGPU, want: "Priority a x"},
		{name: "a DaemonSet", pods: pods{{Name: "x", Wants: oneGPU, Owner: "DaemonSet"}}, urgent: needsGPU, want: "Unmovable a x EndsWithNode"},
		{name: "a gang", pods: pods{{Name: "x", Wants: oneGPU, Edit: inPodGroup}}, urgent: needsGPU, want: "Unmovable a x Gang"},
		{name: "a static pod", pods: pods{{Name: "x", CPU: "60", Owner: "Node"}}, urgent: spec{Wants: oneGPU, CPU: "30"}, want: "Unmovable a x EndsWithNode"},
		{name: "kept", pods: held, urgent: needsGPU, options: room.Options{Keep: func(*corev1.Pod) bool { return true }}, want: "Kept a x"},
		{name: "a budget", pods: held, urgent: needsGPU, budgets: []plantest.Budget{{Name: "web", Labels: app("web")}}, want: "Budget a x Budget web"},
		{
			name: "a budget that allows one of two", urgent: needsGPU, budgets: []plantest.Budget{{Name: "web", Labels: app("web"), Allowed: 1}}, want: "Budget a y Budget web",
			pods: pods{{Name: "x", Wants: share("1Gi"), Labels: app("web")}, {Name: "y", Wants: share("1Gi"), Labels: app("web")}},
		},
		{
			name: "preemptionPolicy Never", pods: held, want: "NeverPreempts",
			urgent: spec{Wants: oneGPU, Edit: func(pod *corev1.Pod) { pod.Spec.PreemptionPolicy = new(corev1.PreemptNever) }},
		},
		{
			name: "a missing class", pods: held, urgent: needsGPU, edit: func(in *simulate.Input) { in.Classes = nil },
			want: "Unschedulable claim urgent-gpu, request gpu: device class gpu.apportion.dev does not exist",
		},
		{
			name: "a selector that fails on another node", urgent: needsGPU, pods: held,
			nodes: []plantest.Node{{Name: "a", GPUs: 1}, {Name: "b", GPUs: 1, Product: plantest.L4}},
			edit:  selecting(`device.attributes["gpu.apportion.dev"].migCapable || device.attributes["gpu.apportion.dev"].missing`),
			want: "Unschedulable the selector `device.attributes[\"gpu.apportion.dev\"].migCapable || device.attributes[\"gpu.apportion.dev\"].missing` fails on a device of node b, " +
				"and kube-scheduler then tries no other node: no device has the attribute \"missing\"; see docs/reference/attributes.md",
		},
		{name: "a nominated pod of equal priority", pods: pods{{Name: "n", Node: waits, Wants: oneGPU, Priority: 100, Edit: nominated}}, urgent: needsGPU, want: "Promised a"},
		{name: "a nominated pod of lower priority", pods: pods{{Name: "n", Node: waits, Wants: oneGPU, Priority: 99, Edit: nominated}}, urgent: needsGPU, want: "FitsAlready a"},
		{
			name: "a promise that is still to be kept", pods: pods{held[0], {Name: "n", Node: waits, Wants: oneGPU}}, urgent: needsGPU, want: "Promised a",
			options: room.Options{Promised: []simulate.Nomination{{Pod: "pod-default-n", Node: "a"}}},
		},
	})
}
