package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/plan/why"
)

// withoutAWholeGPU has 2.3 GPUs free, but no whole one, and an urgent pod beside two of priority -10.
func withoutAWholeGPU(t *testing.T) *plantest.Cluster {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "node-a", GPUs: 8})
	c.AddNode(plantest.Node{Name: "control-plane"})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "train", Node: "node-a", Wants: plantest.GPUs(3), Priority: 1000})
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "batch-0", Node: "node-a", Wants: plantest.GPUs(1), Priority: -10})
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "batch-1", Node: "node-a", Wants: plantest.GPUs(1), Priority: -10, Age: 1})
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "notebook", Node: "node-a", Wants: plantest.Share("10Gi"), OnGPUs: []int{5}})
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "serve", Node: "node-a", Wants: plantest.Share("30Gi"), OnGPUs: []int{6}, Owner: plantest.NoOwner})
	c.AddPod(plantest.Pod{Namespace: "team-b", Name: "embed", Node: "node-a", Wants: plantest.Partition("1g.10gb"), OnGPUs: []int{7}, AtSlice: new(6)})
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "urgent", ExtendedGPUs: 1, Priority: 1000})
	return c
}

// 69.6, 49.6 and 69.9 of 79.6Gi are unused. Of the two pods of priority -10, batch-1 started later.
const whyUrgentWaits = `
Pod team-a/urgent fits on none of the 2 nodes.
It asks for one whole GPU (nvidia.com/gpu: 1).

In its way:
- node-a has 8 GPUs: 5 held whole, 2 shared, 1 partitioned.
- 2.3 GPUs are unused in all, but only in pieces of GPUs that are in use.
- control-plane has no GPUs.

What would help:
- Move team-b/notebook (one 10Gi share) to another place on node-a, which restarts it:
  ` + "`apportion defrag --pod urgent -n team-a --apply`" + `
- Evict team-b/batch-1 (priority -10) from node-a. kube-scheduler does not preempt for devices;
  Apportion does only where its opt-in ` + "`preemption.enabled`" + ` is set.
- Ask for less. There is room for a share of up to 69Gi or a 4g.40gb partition on node-a.
- Add a node of type p5.4xlarge or p5.48xlarge.
`

var explainUrgent = strings.Fields("explain pod urgent -n team-a --instance-types p5.*")

func savedAsFile(t *testing.T, c *plantest.Cluster) string {
	path := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(path, c.YAML(), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestExplainSaysWhyNoWholeGPUIsFree(t *testing.T) {
	c := withoutAWholeGPU(t)
	stdout, stderr, err := planCommand(t, fakeCluster(t, c.Objects()...), explainUrgent...)
	if err != nil || stderr != "" {
		t.Fatalf("%v, %s", err, stderr)
	}
	check(t, stdout, whyUrgentWaits)
	guide, err := os.ReadFile("../../docs/guides/making-room.md")
	if err != nil || !strings.Contains(string(guide), stdout) {
		t.Errorf("docs/guides/making-room.md shows something else (%v)", err)
	}
}

func TestExplainFromFiles(t *testing.T) {
	path := savedAsFile(t, withoutAWholeGPU(t))
	for flag, warning := range map[string]string{"--cluster=false": "", "--recursive": "No cluster is configured, so only the files count.\n"} {
		code, stdout, stderr := call(t, slices.Concat(explainUrgent, []string{"-f", path, flag})...)
		if code != 0 || stderr != warning {
			t.Errorf("%s: exit %d, %s", flag, code, stderr)
		}
		check(t, stdout, whyUrgentWaits)
	}
	for args, want := range map[string]string{"--cluster=false": "specify manifests with -f", "--cluster -f " + path: "no cluster is configured"} {
		if code, _, stderr := call(t, strings.Fields("explain pod urgent "+args)...); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit %d, %s", args, code, stderr)
		}
	}
}

func TestExplainSaysThatBudgetsWereNotCounted(t *testing.T) {
	c := fakeCluster(t, withoutAWholeGPU(t).Objects()...)
	forbid(c, "list", "poddisruptionbudgets")
	stdout, _, err := planCommand(t, c, explainUrgent...)
	if err != nil {
		t.Fatal(err)
	}
	check(t, stdout, whyUrgentWaits+"- PodDisruptionBudgets were not counted, as you may not list them. One may protect these pods.\n")
}

func TestExplainAsJSONKeepsItsFields(t *testing.T) {
	stdout, _, err := planCommand(t, fakeCluster(t, withoutAWholeGPU(t).Objects()...), slices.Concat(explainUrgent, []string{"-o=json"})...)
	var got struct {
		simulate.Explanation
		Why struct {
			why.Answer
			Text why.Text
		}
	}
	if err := errors.Join(err, json.Unmarshal([]byte(stdout), &got)); err != nil {
		t.Fatal(err)
	}
	if got.Name != "urgent" || len(got.Nodes) != 2 || !strings.Contains(got.Nodes[1].Reason, "0 of 1 devices") || !got.InstanceTypes[0].Fits {
		t.Errorf("the explanation is %+v", got.Explanation)
	}
	if a := got.Why; a.Room.Move.Pods[0].Name != "notebook" || a.Nodes.Groups[0].Devices.States["heldWhole"] != 5 || a.Text.Help[1].Kind != why.HelpEvict {
		t.Errorf("the answer is %s", stdout)
	}
}

func TestSimulateSaysTheSameAsExplain(t *testing.T) {
	c := withoutAWholeGPU(t)
	c.AddPod(plantest.Pod{Namespace: "team-a", Name: "urgent-2", ExtendedGPUs: 1, Priority: 1000})
	types := filepath.Join(t.TempDir(), "types.yaml")
	if err := os.WriteFile(types, []byte("instanceTypes: [{name: g6.xlarge, taints: [{key: other, effect: NoSchedule}]}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	clients := fakeCluster(t, c.Objects()...)
	explained, _, err := planCommand(t, clients, "explain", "pod", "urgent", "-n", "team-a", "--instance-types", types)
	planned, _, planErr := planCommand(t, clients, "simulate", "--cluster", "--instance-types", types)
	if !errors.Is(err, errNotPlaced) || !errors.Is(planErr, errNotPlaced) {
		t.Fatalf("%v, %v", err, planErr)
	}
	words := func(text string) string { return strings.Join(strings.Fields(text), " ") }
	_, answer, _ := strings.Cut(explained, "\n")
	want := "NOT PLACED: team-a/urgent, team-a/urgent-2 " + words(answer) + " 2 pods: 0 on nodes that exist, 0 on new nodes, 2 not placed"
	if words(planned) != want || !strings.Contains(want, "Move team-b/notebook") {
		t.Errorf("simulate says\n%s\nand explain\n%s", planned, explained)
	}
}

func TestAnAnswerFitsOnAScreen(t *testing.T) {
	c := plantest.New(t)
	for i := range 200 {
		name := fmt.Sprintf("ip-10-0-%d-17.ec2.internal", i)
		c.AddNode(plantest.Node{Name: name, Product: plantest.L4, GPUs: i % 8, Edit: func(node *corev1.Node) {
			if i >= 8 {
				node.Spec.Taints = []corev1.Taint{{Key: "team", Value: fmt.Sprint(i, "\x1b[2J"), Effect: corev1.TaintEffectNoSchedule}}
			}
		}})
		for k := 0; i < 8 && k < i*10; k++ {
			c.AddPod(plantest.Pod{Name: fmt.Sprintf("inference-%d-7d9f8b6c5-%d", i, k), Node: name, Wants: plantest.Share("1Gi"), OnGPUs: []int{k % i}})
		}
	}
	c.AddPod(plantest.Pod{Name: "urgent", Wants: plantest.GPUs(5), Priority: 1})
	stdout, _, err := planCommand(t, fakeCluster(t, c.Objects()...), "explain", "pod", "urgent", "-n", "default", "--instance-types=*")
	lines := strings.Split(strings.TrimSpace(stdout), "\n")
	if err != nil || len(lines) > 24 || strings.Contains(stdout, "\x1b") || !strings.Contains(stdout, "more pods") {
		t.Errorf("%v, %d lines:\n%s", err, len(lines), stdout)
	}
	for _, line := range lines {
		if len(line) > 100 {
			t.Errorf("too long: %s", line)
		}
	}
	t.Log("\n" + stdout)
}

func TestExplainNamesAnExtendedResourceThatKubeSchedulerHasLost(t *testing.T) {
	const command = "`kubectl annotate deviceclass gpu.apportion.dev --overwrite apportion.dev/retry="
	for _, test := range []struct {
		reasons  string
		selector map[string]string
		lost     bool
	}{
		{reasons: "2 Insufficient nvidia.com/gpu", lost: true},
		{reasons: "1 Insufficient cpu, 2 Insufficient nvidia.com/gpu", lost: true},
		{reasons: "1 Insufficient nvidia.com/gpu, 1 node(s) didn't match Pod's node affinity/selector", selector: map[string]string{corev1.LabelHostname: "node-a"}, lost: true},
		// The device plugin's node is full, and node-a has just become free.
		{reasons: "1 Insufficient nvidia.com/gpu, 1 cannot allocate all claims"},
		{reasons: "2 Insufficient cpu"},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "node-a", GPUs: 1})
		c.AddNode(plantest.Node{Name: "with-device-plugin", Edit: func(node *corev1.Node) { node.Status.Allocatable["nvidia.com/gpu"] = resource.MustParse("1") }})
		pod := c.AddPod(plantest.Pod{Name: "plain", ExtendedGPUs: 1, Edit: func(pod *corev1.Pod) { pod.Spec.NodeSelector = test.selector }})
		pod.Status.Conditions[0].Message = "0/2 nodes are available: " + test.reasons + ". no new claims to deallocate"

		stdout, _, err := planCommand(t, fakeCluster(t, c.Objects()...), "explain", "plain", "-n", "default", "--instance-types", "g6.xlarge")
		if strings.Contains(stdout, command) != test.lost || errors.Is(err, errNotPlaced) != test.lost || (err != nil && !test.lost) {
			t.Errorf("%s: %v\n%s", test.reasons, err, stdout)
		}
	}
}

func TestExplainTakesAWorkloadAsKubectlNamesIt(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "node-a", GPUs: 1})
	add := func(pod plantest.Pod, kind, owner string) {
		pod.Labels = map[string]string{"pod-template-hash": strings.TrimPrefix(owner, "embed-")}
		pod.Owner = kind
		pod.Edit = func(pod *corev1.Pod) { pod.OwnerReferences[0].Name = owner }
		c.AddPod(pod)
	}
	add(plantest.Pod{Name: "embed-old-a", ExtendedGPUs: 1, Age: 2 * time.Hour}, "ReplicaSet", "embed-old")
	add(plantest.Pod{Name: "embed-new-a", ExtendedGPUs: 1}, "ReplicaSet", "embed-new")
	add(plantest.Pod{Name: "embed-0", ExtendedGPUs: 1, Age: time.Minute}, "StatefulSet", "embed")
	add(plantest.Pod{Name: "serve-0", Node: "node-a"}, "StatefulSet", "serve")
	add(plantest.Pod{Name: "nightly-29000000-a", ExtendedGPUs: 1}, "Job", "nightly-29000000")
	add(plantest.Pod{Name: "tune-launcher", Age: time.Minute}, "MPIJob", "tune")
	add(plantest.Pod{Name: "tune-worker", ExtendedGPUs: 1}, "MPIJob", "tune")
	add(plantest.Pod{Name: "train-a", ExtendedGPUs: 1}, "Job", "train")
	add(plantest.Pod{Namespace: "jobs", Name: "train", ExtendedGPUs: 1}, "Job", "other")
	saved := savedAsFile(t, c)

	for args, want := range map[string]string{
		"deploy/embed":             "Pod default/embed-new-a fits",
		"Deployment/embed":         "Deployment/embed has 2 pending pods",
		"deployments.apps/embed":   "Pod default/embed-new-a fits",
		"rs/embed-old":             "Pod default/embed-old-a fits",
		"sts/embed":                "Pod default/embed-0 fits",
		"cronjob/nightly":          "Pod default/nightly-29000000-a fits",
		"mpijob.kubeflow.org/tune": "Pod default/tune-worker fits",
		"job/train":                "Pod default/train-a fits",
		"jobs/train":               "Pod jobs/train fits",
		"jobs/train -n jobs":       "Pod jobs/train fits",
		"jobs/train -n default":    "Pod default/train-a fits",
		"cj/train":                 "cj/train has no pods in namespace default",
		"deploy/embed -n jobs":     "deploy/embed has no pods in namespace jobs",
		"sts/serve":                "no pod of sts/serve in namespace default is pending",
		"sts/serve -n lab -f ../../demo/try/pods.yaml": "Pod lab/serve-0 fits",
	} {
		code, stdout, stderr := call(t, append(strings.Fields("explain --cluster=false --instance-types=g6.xlarge "+args), "-f", saved)...)
		if !strings.Contains(stdout+stderr, want) || (code == 0) == strings.Contains(want, "in namespace") {
			t.Errorf("%s: status %d, want %q in\n%s%s", args, code, want, stdout, stderr)
		}
	}
}
