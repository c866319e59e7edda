package main

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/gpurequest"
)

// savedWithCounts writes a cluster that converts counts to a file.
func savedWithCounts(t *testing.T, c *plantest.Cluster, spread bool) string {
	settings := fmt.Sprintf(`%s: '{"counts": "all", "spread": %t}'`, gpurequest.SettingsAnnotation, spread)
	text := strings.Replace(string(c.YAML()), gpurequest.SettingsAnnotation+": '{}'", settings, 1)

	path := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// spreading is a cluster with a node of four GPUs for each number of replicas, in a file.
func spreading(t *testing.T, spread bool, replicas ...int) string {
	c := plantest.New(t)
	for i, n := range replicas {
		policy := devicemodel.Policy{Spread: spread, Sharing: devicemodel.SharingPolicy{Replicas: n}}
		c.AddNode(plantest.Node{Name: fmt.Sprint("node-", i), GPUs: 4, Product: plantest.L4, Policy: policy})
	}
	return savedWithCounts(t, c, spread)
}

// The expected numbers are those of kube-scheduler, which e2e/suite/order checks.
func TestThePlannerSpreadsReplicasAsTheSchedulerDoes(t *testing.T) {
	if testing.Short() {
		t.Skip("it computes for a long time")
	}
	for _, test := range []struct {
		spread   bool
		replicas []int
		pods     int
		want     string
	}{
		{false, []int{4}, 4, "[4]"},
		{true, []int{4}, 4, "[1 1 1 1]"},
		{true, []int{4}, 8, "[2 2 2 2]"},
		{true, []int{4}, 16, "[4 4 4 4]"},
		{true, []int{6}, 24, "[6 6 6 6]"},
		{true, []int{4, 0}, 8, "[1 1 1 1 1 1 1 1]"},
		{true, []int{4, 4}, 10, "[1 1 1 1 1 1 2 2]"},
	} {
		pods := filepath.Join(t.TempDir(), "pods.yaml")
		if err := os.WriteFile(pods, fmt.Appendf(nil, unchangedPods, test.pods, "nvidia.com/gpu"), 0o600); err != nil {
			t.Fatal(err)
		}
		arguments := []string{"simulate", "-f", spreading(t, test.spread, test.replicas...), "-f", pods}

		var plan simulate.Plan
		_, stdout, stderr := call(t, append(arguments, "--output=json")...)
		if err := json.Unmarshal([]byte(stdout), &plan); err != nil {
			t.Fatal(err, stderr)
		}
		onGPU := map[string]int{}
		for _, node := range plan.Nodes {
			for _, pod := range node.Pods {
				onGPU[node.Name+pod.Claims[0].Devices[0].Device]++
			}
		}
		if got := fmt.Sprint(slices.Sorted(maps.Values(onGPU))); got != test.want {
			t.Errorf("%+v: the GPUs have %s pods", test, got)
		}

		if _, text, _ := call(t, arguments...); strings.Contains(text, "turn ") {
			t.Errorf("%+v: the plan shows turns:\n%s", test, text)
		}
	}
}

func TestSpreadingChangesNoExplanationAndNoNumberOfNodes(t *testing.T) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, resources: {limits: {nvidia.com/gpu: 1}}}]}}`
	var said []string
	for _, spread := range []bool{false, true} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: plantest.L4, Policy: devicemodel.Policy{Spread: spread}})
		c.AddPod(plantest.Pod{Namespace: "lab", Name: "holder", Node: "a", Wants: plantest.GPUs(1)})
		_, text := explained(t, pod, "-f", savedWithCounts(t, c, spread), "--instance-types=g6.xlarge")
		said = append(said, text)
	}
	if said[0] != said[1] || !strings.Contains(said[0], "one whole GPU") {
		t.Errorf("without spreading: %s\nwith it: %s", said[0], said[1])
	}

	got := simulateUnchanged(t, 16, "nvidia.com/gpu", "{name: g6.12xlarge}", "--sharing-replicas=4", "--sharing-spread", "--translate=counts")
	if !strings.Contains(got, "16 on 1 new node") {
		t.Error(got)
	}
}

const spreadServer = `
apiVersion: apps/v1
kind: Deployment
metadata: {name: embed}
spec:
  replicas: 12
  selector: {matchLabels: {app: embed}}
  template:
    metadata: {labels: {app: embed}, annotations: {apportion.dev/spread: "true"}}
    spec: {containers: [{name: main, resources: {limits: {apportion.dev/gpu-memory: 5Gi}}}]}
`

// The expected numbers are those of kube-scheduler, which e2e/suite/requests checks.
func TestThePlannerSpreadsSharesAsTheSchedulerDoes(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 8})
	pods := filepath.Join(t.TempDir(), "pods.yaml")
	if err := os.WriteFile(pods, []byte(spreadServer), 0o600); err != nil {
		t.Fatal(err)
	}

	var plan simulate.Plan
	_, stdout, stderr := call(t, "simulate", "-f", savedWithCounts(t, c, false), "-f", pods, "--output=json")
	if err := json.Unmarshal([]byte(stdout), &plan); err != nil {
		t.Fatal(err, stderr)
	}
	onGPU := map[string]int{}
	for _, node := range plan.Nodes {
		for _, pod := range node.Pods {
			onGPU[pod.Claims[0].Devices[0].Device]++
		}
	}
	if got := fmt.Sprint(slices.Sorted(maps.Values(onGPU))); got != "[1 1 1 1 2 2 2 2]" {
		t.Errorf("the GPUs have %s pods", got)
	}
}

func TestThePlannerReadsTheAnnotationOfADaemonSet(t *testing.T) {
	const set = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: d}, spec: {template: {metadata: {annotations: {apportion.dev/spread: "yes"}},
  spec: {containers: [{name: main, resources: {limits: {apportion.dev/gpu-memory: 5Gi}}}]}}}}`
	path := filepath.Join(t.TempDir(), "set.yaml")
	if err := os.WriteFile(path, []byte(set), 0o600); err != nil {
		t.Fatal(err)
	}

	_, stdout, stderr := call(t, "simulate", "-f", spreading(t, false, 0), "-f", path)
	if said := stdout + stderr; !strings.Contains(said, "apportion.dev/spread") {
		t.Errorf("there is no warning:\n%s", said)
	}
}
