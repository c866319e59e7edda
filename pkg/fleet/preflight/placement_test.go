package preflight

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestNotesOnPlacement(t *testing.T) {
	for name, test := range map[string]struct {
		nodes    []string
		resource corev1.ResourceName
		replicas string
		// want is in the remedy, or empty for no finding.
		want string
	}{
		"whole GPUs":              {[]string{"a", "b"}, gpuResource, "1", ""},
		"replicas of one GPU":     {[]string{"a"}, gpuResource, "8", ""},
		"replicas of two GPUs":    {[]string{"a"}, gpuResource, "4", "one after the other"},
		"partitions of one node":  {[]string{"a"}, migPrefix + "1g.10gb", "1", ""},
		"partitions of two nodes": {[]string{"a", "b"}, migPrefix + "1g.10gb", "1", "packing.enabled=true"},
	} {
		s, o := state{}.snapshot(t)
		for _, node := range test.nodes {
			s.Nodes = append(s.Nodes, corev1.Node{
				Name: node, Labels: map[string]string{"nvidia.com/gpu.replicas": test.replicas},
				Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{test.resource: resource.MustParse("8")}},
			})
		}
		found := slices.DeleteFunc(Check(s, o).Findings, func(f Finding) bool { return f.Check != Placement })
		if len(found) != min(1, len(test.want)) || len(found) > 0 && !strings.Contains(found[0].Remedy, test.want) {
			t.Errorf("%s: got %+v, want %q", name, found, test.want)
		}
	}
}

func TestTheFillOrderIsAdvisedForLargePodsOnNodesThatStay(t *testing.T) {
	gpus := func(count string) corev1.ResourceList {
		return corev1.ResourceList{gpuResource: resource.MustParse(count)}
	}
	for name, change := range map[string]func(*Snapshot){
		"advised":            func(*Snapshot) {},
		"a small pod":        func(s *Snapshot) { s.Pods[0].Spec.Containers[0].Resources.Limits = gpus("1") },
		"one node":           func(s *Snapshot) { s.Nodes = s.Nodes[:1] },
		"cluster-autoscaler": func(s *Snapshot) { s.Autoscaler = "kube-system" },
		"Karpenter":          func(s *Snapshot) { s.Nodes[0].Labels = map[string]string{"karpenter.sh/nodepool": "gpus"} },
	} {
		s, o := state{}.snapshot(t)
		s.Nodes = nil
		for _, node := range []string{"a", "b", "c"} {
			s.Nodes = append(s.Nodes, corev1.Node{Name: node, Status: corev1.NodeStatus{Allocatable: gpus("8")}})
		}
		s.Pods = []corev1.Pod{{Spec: corev1.PodSpec{NodeName: "a", Containers: []corev1.Container{{Resources: corev1.ResourceRequirements{Limits: gpus("8")}}}}}}
		change(&s)

		advised := slices.ContainsFunc(Check(s, o).Findings, func(f Finding) bool { return f.Severity == Note && strings.Contains(f.Remedy, "fillOrder.enabled") })
		if advised != (name == "advised") {
			t.Errorf("%s: advised is %t", name, advised)
		}
	}
}

// twoNodesAndALargePod takes the taints of each node, and the replicas of the second one.
const twoNodesAndALargePod = `
- {kind: Node, metadata: {name: a}, spec: {taints: [%s]}, status: {allocatable: {nvidia.com/gpu: 8}}}
- {kind: Node, metadata: {name: b, labels: {nvidia.com/gpu.replicas: '%[3]d'}}, spec: {taints: [%[2]s]}, status: {allocatable: {nvidia.com/gpu: 8}}}
- {kind: Node, metadata: {name: cpus}}
- {kind: Pod, metadata: {name: train}, spec: {nodeName: a, containers: [{resources: {limits: {nvidia.com/gpu: 8}}}]}}`

func TestSpreadingIsNotAdvisedBesideTheFillOrder(t *testing.T) {
	objects := fmt.Sprintf(twoNodesAndALargePod, "", "", 4)
	wantInReport(t, objects, "fillOrder.enabled=true", "one after the other", "!set requests.counts and requests.spread")
	wantInReport(t, strings.Replace(objects, "limits: {nvidia.com/gpu: 8}", "limits: {nvidia.com/gpu: 1}", 1), "!fillOrder", "set requests.counts and requests.spread")
}

func TestOnlyGPUPodsAreOrderedIfAllGPUNodesAreTainted(t *testing.T) {
	const tainted = "{key: nvidia.com/gpu, effect: NoSchedule}"
	for taint, want := range map[string]string{
		tainted: "fillOrder.pods=gpu",
		"":      "!fillOrder.pods",
		"{key: nvidia.com/gpu, effect: PreferNoSchedule}":             "!fillOrder.pods",
		"{key: node.kubernetes.io/unschedulable, effect: NoSchedule}": "!fillOrder.pods",
	} {
		wantInReport(t, fmt.Sprintf(twoNodesAndALargePod, tainted, taint, 1), "fillOrder.enabled=true", want)
	}
}
