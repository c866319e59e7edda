package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/simulate"
)

// simulateWorkloads plans for nodes with one GPU and 15 CPUs, and for those with four and 47.
func simulateWorkloads(t *testing.T, manifests string, flags ...string) (code int, stdout, stderr string) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range map[string]string{"in.yaml": manifests, "types.yaml": `instanceTypes:
- {name: g6.4xlarge, price: 2, zones: [a], allocatable: {cpu: 15, memory: 60Gi, pods: 110}}
- {name: g6.12xlarge, price: 3, zones: [a], allocatable: {cpu: 47, memory: 180Gi, pods: 110}}
`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return call(t, append([]string{"simulate", "-f", filepath.Join(dir, "in.yaml"), "--instance-types", filepath.Join(dir, "types.yaml")}, flags...)...)
}

func TestWorkloadsGetTheNodesThatTheirPodsNeed(t *testing.T) {
	template := func(more string) string {
		return "{metadata: {labels: {app: a}}, spec: {containers: [{name: c, image: i, resources: {limits: {nvidia.com/gpu: 1}}}], " + more + "}}"
	}
	rule := func(kind, term string) string {
		return template("affinity: {" + kind + ": {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: kubernetes.io/hostname, " + term + "}]}}")
	}
	object := func(version, kind, metadata, spec string) string {
		return fmt.Sprintf("---\n{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}\n", version, kind, metadata, spec)
	}
	ownRevision := "replicas: 2, template: " + rule("podAntiAffinity", "labelSelector: {matchLabels: {app: a}}, matchLabelKeys: [pod-template-hash]")
	for name, test := range map[string]struct{ manifests, want string }{
		"a suspended Job": {object("batch/v1", "Job", "w", "suspend: true, parallelism: 3, template: "+template("")), "g6.12xlarge:3"},
		"a CronJob":       {object("batch/v1", "CronJob", "w", "schedule: '@daily', jobTemplate: {spec: {parallelism: 2, template: "+template("")+"}}"), "g6.12xlarge:2"},
		"anti-affinity by a Job's name": {
			object("batch/v1", "Job", "w", "parallelism: 4, template: "+rule("podAntiAffinity", "labelSelector: {matchLabels: {job-name: w}}")),
			"g6.4xlarge:1 g6.4xlarge:1 g6.4xlarge:1 g6.4xlarge:1",
		},
		"affinity to one pod of a StatefulSet": {
			object("apps/v1", "StatefulSet", "db", "template: "+template("")) +
				object("apps/v1", "Deployment", "w", "template: "+rule("podAffinity", "labelSelector: {matchLabels: {statefulset.kubernetes.io/pod-name: db-0}}")),
			"g6.12xlarge:2",
		},
		"matchLabelKeys": {object("apps/v1", "Deployment", "v", ownRevision) + object("apps/v1", "Deployment", "w", ownRevision), "g6.12xlarge:2 g6.12xlarge:2"},
		"a node for each group": {
			object("leaderworkerset.x-k8s.io/v1", "LeaderWorkerSet", "w, annotations: {leaderworkerset.sigs.k8s.io/exclusive-topology: kubernetes.io/hostname}",
				"replicas: 2, leaderWorkerTemplate: {size: 2, workerTemplate: "+template("")+"}"),
			"g6.12xlarge:2 g6.12xlarge:2",
		},
		"a node for each Job": {
			object("jobset.x-k8s.io/v1alpha2", "JobSet", "w, annotations: {alpha.jobset.sigs.k8s.io/exclusive-topology: kubernetes.io/hostname}",
				"replicatedJobs: [{name: j, replicas: 2, template: {spec: {parallelism: 2, template: "+template("")+"}}}]"),
			"g6.12xlarge:2 g6.12xlarge:2",
		},
		"a pod-level limit": {object("v1", "Pod", "w", "resources: {limits: {cpu: 30}}, containers: [{name: c, resources: {limits: {nvidia.com/gpu: 1}}}]"), "g6.12xlarge:1"},
	} {
		t.Run(name, func(t *testing.T) {
			code, stdout, stderr := simulateWorkloads(t, test.manifests, "-o", "json")
			var plan simulate.Plan
			if err := json.Unmarshal([]byte(stdout), &plan); err != nil {
				t.Fatalf("exit %d, %s: %v", code, stderr, err)
			}
			var nodes []string
			for _, n := range plan.NodeClaims {
				nodes = append(nodes, fmt.Sprintf("%s:%d", n.InstanceType, len(n.Pods)))
			}
			if got := strings.Join(nodes, " "); code != 0 || got != test.want {
				t.Errorf("exit %d with nodes %q, want %q\n%s", code, got, test.want, stderr)
			}
		})
	}
}

func TestAnObjectThatAsksForGPUsAndIsNotPlannedFailsTheCommand(t *testing.T) {
	const (
		harmless = "{apiVersion: v1, kind: ResourceQuota, metadata: {name: q}, spec: {hard: {requests.nvidia.com/gpu: 4}}}\n---\n" +
			"{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: c}]}}\n"
		workflow = "---\n{apiVersion: argoproj.io/v1alpha1, kind: Workflow, metadata: {generateName: w-}, spec: {templates: [{container: {resources: {limits: {nvidia.com/gpu: 1}}}}]}}\n"
		line     = "\nNOT PLANNED: Workflow default/w-: it asks for nvidia.com/gpu, but the planner does not know the kind " +
			`"Workflow" with the apiVersion "argoproj.io/v1alpha1": check the spelling of both, or specify its pods as Pods` + "\n"
	)
	if code, _, stderr := simulateWorkloads(t, harmless); code != 0 {
		t.Errorf("harmless objects: exit %d, %s", code, stderr)
	}
	code, stdout, stderr := simulateWorkloads(t, harmless+workflow)
	if code != exitNotPlaced || !strings.Contains(stdout, line) || !strings.Contains(stdout, "0 not placed, 1 object not planned") || strings.Contains(stderr, "; Workflow") {
		t.Errorf("exit %d\n%s%s", code, stdout, stderr)
	}
	code, stdout, _ = simulateWorkloads(t, harmless+workflow, "-o", "json")
	var plan simulate.Plan
	if err := json.Unmarshal([]byte(stdout), &plan); err != nil || code != exitNotPlaced || len(plan.Unplanned) != 1 || plan.Unplanned[0].Kind != "Workflow" {
		t.Errorf("as JSON: exit %d, %v, %v", code, plan.Unplanned, err)
	}
}
