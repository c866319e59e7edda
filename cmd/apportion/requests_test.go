package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/plantest"
)

// simulated runs simulate on a text and more arguments, and returns all that it says.
func simulated(t *testing.T, manifests string, args ...string) (int, string) {
	t.Helper()
	return callWithText(t, manifests, append([]string{"simulate"}, args...))
}

// explained is like simulated, for explain and the pod p.
func explained(t *testing.T, manifests string, args ...string) (int, string) {
	t.Helper()
	return callWithText(t, manifests, append([]string{"explain", "p", "--cluster=false"}, args...))
}

func callWithText(t *testing.T, manifests string, args []string) (int, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "in.yaml")
	if err := os.WriteFile(file, []byte("---\n"+manifests), 0o600); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr := call(t, append(args, "-f", file)...)
	return code, strings.Join(strings.Fields(stdout+" "+stderr), " ")
}

func podWithLimits(limits string) string {
	return "{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {containers: [{name: main, image: x, resources: {limits: {" + limits + "}}}]}}\n"
}

func TestAPartitionInLimitsGoesByItsNominalSize(t *testing.T) {
	for _, test := range []struct{ product, only, size, want string }{
		{"h100-sxm5-80gb", "*", "20Gi", "1g-20gb"},
		{"h100-sxm5-80gb", "*", "21Gi", "3g-40gb"},
		{"h100-sxm5-80gb", "*", "1Gi", "1g-10gb"},
		{"h100-sxm5-80gb", "*", "80Gi", "7g-80gb"},
		{"h100-sxm5-80gb", "3g.40gb", "20Gi", ""},
		{"h200-sxm5-141gb", "*", "20Gi", "1g-35gb"},
		{"a100-sxm4-40gb", "1g.10gb", "1Gi", ""},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: test.product, MIGMode: true, Policy: devicemodel.Policy{Profiles: []string{test.only}}})
		code, said := simulated(t, podWithLimits("apportion.dev/partition-memory: "+test.size), "-f", savedAsFile(t, c), "--instance-types=g6.xlarge", "-o", "json")
		if (code == 3) != (test.want == "") || !strings.Contains(said, test.want) {
			t.Errorf("%+v: status %d: %s", test, code, said)
		}
	}
}

func TestSimulateAdmitsAsTheWebhookDoes(t *testing.T) {
	const slip = `---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaimTemplate, metadata: {name: slip}, spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: gpu.apportion.dev, capacity: {requests: {%s}}}}]}}}}`
	share := podWithLimits("apportion.dev/gpu-memory: 20Gi")
	for _, test := range []struct {
		manifests, flags string
		code             int
		want             string
	}{
		{share, "", 0, "memory 2554Mi"}, // An L4 has 23034Mi.
		{share, "--sharing-replicas=2", 3, "divided into replicas (sharing.replicas). That turns off shares by memory."},
		{podWithLimits("apportion.dev/partition-memory: 24Gi"), "--instance-types=g7e.2xlarge -o json", 0, `"kind": "1g.24gb",`},
		{podWithLimits("nvidia.com/gpumem: 2000"), "", 3, "requests.hami (for files, --translate hami)"},
		{podWithLimits("nvidia.com/gpu: 0.5"), "", 2, "apportion.dev/gpu-memory: 7500Mi"},
		{podWithLimits("aliyun.com/gpu-mem: 4"), "", 3, "apportion.dev/gpu-memory"},
		{podWithLimits("apportion.dev/gpu-memory: 24Gi"), "", 3, "23034Mi at most"},
		{podWithLimits("apportion.dev/partition-memory: 20Gi"), "", 3, "(apportion.dev/partition-memory: 20Gi)"},
		{strings.Replace(share, "spec: {", "spec: {nodeSelector: {cloud.google.com/gke-gpu-sharing-strategy: time-sharing}, ", 1), "--instance-types=g2-standard-4", 3, "--sharing-replicas"},
		{`{apiVersion: serving.kserve.io/v1beta1, kind: InferenceService, metadata: {name: a},
		  spec: {predictor: {model: {modelFormat: {name: huggingface}, resources: {limits: {apportion.dev/gpu-memory: 12Gi}}}}}}`, "", 0, "CPU image"},
		{`{apiVersion: trainer.kubeflow.org/v1alpha1, kind: ClusterTrainingRuntime, metadata: {name: xgboost},
		  spec: {mlPolicy: {xgboost: {}}, template: {spec: {replicatedJobs: [{name: node, template: {
		  metadata: {labels: {trainer.kubeflow.org/trainjob-ancestor-step: trainer}}, spec: {template: {spec: {containers: [{name: node, image: a}]}}}}}]}}}}
---
{apiVersion: trainer.kubeflow.org/v1alpha1, kind: TrainJob, metadata: {name: a},
		  spec: {runtimeRef: {name: xgboost}, trainer: {numNodes: 1, resourcesPerNode: {limits: {apportion.dev/gpu-memory: 12Gi}}}}}`, "", 0, "for XGBoost and Flux, add nvidia.com/gpu: 1"},
		{share, "--no-shares", 2, "shares no GPU by memory"},
		{podWithLimits("nvidia.com/gpumem: 20480"), "--translate=hami", 0, "memory 2554Mi"},
		{podWithLimits("apportion.dev/gpu-memory: 8000"), "", 2, "pod default/p: spec.containers[0].resources.limits[apportion.dev/gpu-memory]"},
		{share + fmt.Sprintf(slip, `memory: "8000"`), "", 0, "8000 bytes of memory"},
		{share + fmt.Sprintf(slip, `computePercent: "25"`), "", 0, "computePercent without memory"},
	} {
		code, said := simulated(t, test.manifests, strings.Fields("--instance-types=g6.xlarge "+test.flags)...)
		if code != test.code || !strings.Contains(said, test.want) {
			t.Errorf("%+v: status %d: %s", test, code, said)
		}
	}
}

func TestReplicasAreNamedAsTheCause(t *testing.T) {
	const share, partition = "apportion.dev/gpu-memory: 12Gi", "apportion.dev/partition-memory: 10Gi"
	const cause = "GPUs, which are divided into replicas (sharing.replicas). That turns off "
	replicas := devicemodel.Policy{Sharing: devicemodel.SharingPolicy{Replicas: 4}}

	code, said := simulated(t, podWithLimits(share), "--instance-types=g6.xlarge", "--sharing-replicas=4")
	if code != 3 || !strings.Contains(said, "L4 "+cause+"shares by memory.") || strings.Contains(said, "unified") {
		t.Errorf("simulate: status %d: %s", code, said)
	}

	for _, test := range []struct {
		name, product, limits, types string
		// fullNode adds a node without replicas, whose GPU is in use.
		fullNode       bool
		want, unwanted string
	}{
		{"a share", plantest.L4, share, "g6.xlarge", false, cause + "shares by memory.", "Add a node"},
		{"a share, and other types", plantest.H100, share, "g6.xlarge", false, cause + "shares by memory.", "Add a node"},
		{"a partition", plantest.H100, partition, "p5.4xlarge", false, cause + "on-demand partitions.", "Add a node"},
		{"a partition that nothing offers", plantest.H100, partition, "g6.xlarge", false, cause + "on-demand partitions.", "add a node"},
		{"a GPU without MIG", plantest.L4, partition, "p5.4xlarge", false, "which offer no partitions", "replica"},
		{"replicas in one pool", plantest.L4, share, "g6.xlarge", true, ", without replicas.", "unified"},
	} {
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: test.product, Policy: replicas})
		if test.fullNode {
			c.AddNode(plantest.Node{Name: "b", GPUs: 1, Product: test.product})
			c.AddPod(plantest.Pod{Namespace: "lab", Name: "holder", Node: "b", Wants: plantest.GPUs(1)})
		}
		pod := filepath.Join(t.TempDir(), "pod.yaml")
		if err := os.WriteFile(pod, []byte("---\n"+podWithLimits(test.limits)), 0o600); err != nil {
			t.Fatal(err)
		}

		_, stdout, stderr := call(t, "explain", "p", "--cluster=false", "-f", savedAsFile(t, c), "-f", pod, "--instance-types="+test.types)
		said := strings.Join(strings.Fields(stdout), " ")
		advised := strings.Contains(said, "turn off replicas on some nodes")
		if !strings.Contains(said, test.want) || strings.Contains(said, test.unwanted) || advised != (test.unwanted != "replica") {
			t.Errorf("%s: %s%s", test.name, stdout, stderr)
		}
	}
}

func TestTheGuidesHalvesAndQuartersFit(t *testing.T) {
	guide, err := os.ReadFile("../../docs/guides/share.md")
	if err != nil {
		t.Fatal(err)
	}

	for name, product := range map[string]string{
		"T4": "t4", "L4": "l4", "A10G": "a10g", "L40S": "l40s", "A100 40GB": "a100-sxm4-40gb", "A100 80GB": "a100-sxm4-80gb", "H100 80GB": "h100-sxm5-80gb", "H200": "h200-sxm5-141gb",
	} {
		row := regexp.MustCompile(`(?m)^\|.*\b` + name + "\\b.*`(\\w+)` \\| `(\\w+)`").FindStringSubmatch(string(guide))
		if row == nil {
			t.Fatalf("the guide has no row for %s", name)
		}
		c := plantest.New(t)
		c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: product})

		for replicas, amount := range map[int]string{2: row[1], 4: row[2]} {
			var pods []string
			for i := range replicas {
				pods = append(pods, strings.Replace(podWithLimits("apportion.dev/gpu-memory: "+amount), "p}, spec: {", fmt.Sprintf("p%d}, spec: {nodeSelector: {kubernetes.io/hostname: a}, ", i), 1))
			}
			if code, said := simulated(t, strings.Join(pods, "---\n"), "-f", savedAsFile(t, c), "--instance-types=g6.xlarge"); code != 0 {
				t.Errorf("%d shares of %s on one %s: %s", replicas, amount, name, said)
			}
		}
	}
}

func TestANewcomersMistakesGetTheWayOut(t *testing.T) {
	for command, want := range map[string]string{
		"explain deployment serve":                                  "write the workload as deployment/serve",
		"simulate pods.yaml":                                        "put -f before it",
		"simulate -f ../../deployments/helm/apportion":              "helm template",
		"explain serve --cluster=false -f ../../demo/try/pods.yaml": "such as serve-0",
	} {
		if code, _, stderr := call(t, strings.Fields(command)...); code == 0 || !strings.Contains(stderr, want) {
			t.Errorf("%s: status %d: %s", command, code, stderr)
		}
	}

	const selector = `{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: c}, spec: {devices: {requests: [{name: gpu,
	  exactly: {deviceClassName: gpu.apportion.dev, selectors: [{cel: {expression: 'device.attributes["gpu.nvidia.com"].type == "gpu"'}}]}}]}}}`
	pod := strings.Replace(podWithLimits(""), "spec: {", "spec: {resourceClaims: [{name: gpu, resourceClaimName: c}], ", 1)
	if _, said := simulated(t, pod+"---\n"+selector, "--instance-types=g6.xlarge"); strings.Contains(said, "has()") || !strings.Contains(said, "its selector fails") {
		t.Errorf("for a selector of NVIDIA's driver: %s", said)
	}
}

func TestASmallerInitContainerCostsNoMemory(t *testing.T) {
	pod := func(init, main string) string {
		return strings.Replace(podWithLimits("apportion.dev/gpu-memory: "+main), "spec: {",
			"spec: {initContainers: [{name: warm-up, image: x, resources: {limits: {apportion.dev/gpu-memory: "+init+"}}}], ", 1)
	}

	// A T4 has 15Gi.
	if code, said := simulated(t, pod("4Gi", "12Gi"), "--instance-types=g4dn.xlarge"); code != 0 || !strings.Contains(said, "memory 3Gi") {
		t.Errorf("status %d: %s", code, said)
	}
	if code, said := explained(t, pod("12Gi", "4Gi"), "--instance-types=g4dn.xlarge"); code != 3 || !strings.Contains(said, "init container warm-up has its own GPU request") {
		t.Errorf("with a larger init container, status %d: %s", code, said)
	}
}

func TestExplainNamesAPodThatLostItsClaim(t *testing.T) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: p, creationTimestamp: "2026-01-01T00:00:00Z", annotations: {
	  apportion.dev/requested: '{"main": {"limits": {"apportion.dev/gpu-memory": "2Gi"}, "claims": [{"name": "gpu", "request": "container-0-request-0"}]}}'}},
	  spec: {nodeName: "%s", containers: [{name: main, image: x}]}}`

	for _, node := range []string{"", "a"} {
		if _, said := explained(t, fmt.Sprintf(pod, node), "--instance-types=g6.xlarge"); !strings.Contains(said, "another webhook probably removed its claim") {
			t.Errorf("on node %q: %s", node, said)
		}
	}
}

func TestAMistakenNameForGPUMemoryGetsTheRightOne(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: "l4"})
	pod := podWithLimits("nvidia.com/gpu-memory: 12Gi")

	if code, said := simulated(t, podWithLimits("nvidia.com/gpu_memory: 8Gi"), "--instance-types=g6.xlarge"); code != 3 || !strings.Contains(said, "apportion.dev/gpu-memory") {
		t.Errorf("simulate has status %d: %s", code, said)
	}
	if code, said := explained(t, pod, "-f", savedAsFile(t, c)); code != 3 || !strings.Contains(said, "apportion.dev/gpu-memory") {
		t.Errorf("explain has status %d: %s", code, said)
	}
}
