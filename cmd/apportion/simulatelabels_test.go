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

// labelCase is a pod with some fields of its spec, and what it needs.
type labelCase struct {
	name, spec string
	// resources are the container's limits, one GPU if empty; more are further documents.
	resources, more string
	// types is a file of instance types, and args are more arguments.
	types, args string
	// want is the instance type of each new node with its required labels; reason is a part of why
	// the pod is not placed.
	want, reason string
}

func byLabels(labels string) string { return "nodeSelector: {" + labels + "}" }

// byTerms is a node affinity; each term is a list of expressions.
func byTerms(terms ...string) string {
	return "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [" +
		strings.Join(terms, "]}, {matchExpressions: [") + "]}]}}}"
}

func labelIs(key, operator string, values ...string) string {
	quoted := ""
	if len(values) > 0 {
		quoted = `"` + strings.Join(values, `", "`) + `"`
	}
	return fmt.Sprintf("{key: %s, operator: %s, values: [%s]}", key, operator, quoted)
}

func (c labelCase) check(t *testing.T) {
	t.Helper()
	write := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	if c.resources == "" {
		c.resources = "nvidia.com/gpu: 1"
	}
	pod := "apiVersion: v1\nkind: Pod\nmetadata: {name: server}\nspec:\n  containers: [{name: main, image: server, resources: {limits: {" + c.resources + "}}}]\n  " + c.spec + "\n"
	args := append([]string{"simulate", "-o", "json", "-f", write("pod.yaml", pod+c.more)}, strings.Fields(c.args)...)
	if c.types != "" {
		args = append(args, "--instance-types", write("types.yaml", c.types))
	}
	code, stdout, stderr := call(t, args...)
	var plan simulate.Plan
	if err := json.Unmarshal([]byte(stdout), &plan); err != nil {
		t.Fatalf("exit %d, %s: %v", code, stderr, err)
	}
	var nodes []string
	for _, claim := range plan.NodeClaims {
		nodes = append(nodes, claim.InstanceType)
		for _, key := range claim.RequiredLabels {
			nodes = append(nodes, key+"="+claim.Labels[key])
		}
	}
	reasons := ""
	for _, pod := range plan.NotPlaced {
		for _, candidate := range pod.Candidates {
			reasons += candidate.Name + ": " + candidate.Reason + "\n"
		}
	}
	wantCode := 0
	if c.reason != "" {
		wantCode = exitNotPlaced
	}
	if got := strings.Join(nodes, " "); got != c.want || code != wantCode || !strings.Contains(reasons, c.reason) {
		t.Errorf("exit %d with nodes %q, want exit %d with %q and the reason %q\n%.2000s", code, got, wantCode, c.want, c.reason, reasons)
	}
}

func checkLabelCases(t *testing.T, cases ...labelCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, c.check)
	}
}

const cheapL4DearH100 = "instanceTypes: [{name: g6.2xlarge, price: 1}, {name: p5.4xlarge, price: 7}]"

func TestASelectorGetsTheGPUThatItNames(t *testing.T) {
	const product = "nvidia.com/gpu.product"
	checkLabelCases(t, []labelCase{
		{name: "product", spec: byLabels(product + ": NVIDIA-H100-80GB-HBM3"), types: cheapL4DearH100, want: "p5.4xlarge"},
		{name: "not a product", spec: byTerms(labelIs(product, "NotIn", "NVIDIA-L4")), types: cheapL4DearH100, want: "p5.4xlarge"},
		{name: "product that no type has", spec: byLabels(product + ": Tesla-P100"), types: cheapL4DearH100, reason: "g6.2xlarge: its label " + product + " will be NVIDIA-L4"},
		{name: "more memory", spec: byTerms(labelIs("nvidia.com/gpu.memory", "Gt", "40000")), types: cheapL4DearH100, want: "p5.4xlarge"},
		{name: "older", spec: byTerms(labelIs("nvidia.com/gpu.compute.major", "Lt", "8")), types: cheapL4DearH100, reason: "will be 8"},
		{name: "family", spec: byLabels("nvidia.com/gpu.family: hopper, nvidia.com/gpu.present: 'true'"), types: cheapL4DearH100, want: "p5.4xlarge"},
		{name: "GKE", spec: byLabels("cloud.google.com/gke-accelerator: nvidia-l4"), want: "g2-standard-4"},
		{name: "GKE's T4", spec: byLabels("cloud.google.com/gke-accelerator: nvidia-tesla-t4"), args: "--instance-types g4dn.xlarge,g2-*", reason: "g4dn.xlarge: it will have no label"},
		{
			name: "described T4 on GKE", spec: byLabels("cloud.google.com/gke-accelerator: nvidia-tesla-t4, cloud.google.com/machine-family: n1"),
			types: "{cloud: gcp, instanceTypes: [{name: n1-standard-8, product: t4, gpus: 1, cpus: 8, memoryMiB: 30720}]}", want: "n1-standard-8",
		},
		{name: "Karpenter on AWS", spec: byLabels("karpenter.k8s.aws/instance-gpu-name: a10g"), want: "g5.xlarge"},
		{name: "Auto Mode", spec: byLabels("eks.amazonaws.com/instance-family: g6e"), want: "g6e.xlarge"},
		{name: "Karpenter on Azure", spec: byLabels("karpenter.azure.com/sku-gpu-name: A100"), want: "Standard_NC24ads_A100_v4"},
		{name: "beta", spec: byLabels("beta.kubernetes.io/instance-type: p5.4xlarge"), types: cheapL4DearH100, want: "p5.4xlarge"},

		{name: "shared", spec: byLabels(product + ": NVIDIA-L4-SHARED"), types: cheapL4DearH100, reason: "-SHARED needs --sharing-replicas"},
		{name: "shared by replicas", spec: byLabels(product + ": NVIDIA-L4-SHARED"), types: cheapL4DearH100, args: "--sharing-replicas 4", want: "g6.2xlarge"},
		{name: "shared by suffix", spec: byLabels(product + ": NVIDIA-L4-SHARED"), types: cheapL4DearH100, args: "--node-labels-shared-suffix", want: "g6.2xlarge"},
		{name: "partition", spec: byLabels(product + ": NVIDIA-H100-80GB-HBM3-MIG-1g.10gb"), types: cheapL4DearH100, reason: "-MIG- needs --partition-strategy single"},
		{
			name: "partition under single", spec: byLabels(product + ": NVIDIA-A100-SXM4-40GB-MIG-1g.5gb"),
			args: "--instance-types a2-* --partition-strategy single --partition-profiles 1g.5gb --mig-mode", want: "a2-highgpu-1g",
		},

		{name: "a file overrides", spec: byLabels(product + ": L4"), types: "instanceTypes: [{name: g6.xlarge, labels: {" + product + ": L4}}]", want: "g6.xlarge"},
		{name: "own label", spec: byLabels("example.com/team: h100"), types: cheapL4DearH100, want: "g6.2xlarge example.com/team=h100"},
		{name: "own label about GPUs", spec: byLabels("gpu-pool: inference"), types: cheapL4DearH100, want: "g6.2xlarge gpu-pool=inference"},
		{name: "own label that names the GPU", spec: byLabels("accelerator: nvidia-h100"), types: cheapL4DearH100, want: "p5.4xlarge accelerator=nvidia-h100"},
		{name: "own label that names its memory", spec: byLabels("gpu-type: A100-80GB"), args: "--instance-types a2-*", want: "a2-ultragpu-1g gpu-type=A100-80GB"},
	}...)
}

func TestALabelThatCannotBeDecidedIsNotAssumed(t *testing.T) {
	const group, major, zone = "eks.amazonaws.com/nodegroup", "nvidia.com/cuda.driver.major", "topology.kubernetes.io/zone"
	const listIt = " is not known before the node exists: list it under labels"
	const inTwoZones = "--instance-types g6.xlarge --zones a,b"
	cases := []labelCase{
		{name: "GKE's pool", spec: byLabels("cloud.google.com/gke-nodepool: h100"), args: "--instance-types g2-*", reason: "cloud.google.com/gke-nodepool" + listIt},
		{name: "AKS's pool", spec: byLabels("agentpool: gpu"), args: "--instance-types Standard_NC4as_T4_v3", reason: "agentpool" + listIt},
		{name: "listed", spec: byLabels(group + ": gpu"), types: "instanceTypes: [{name: g6.xlarge, labels: {" + group + ": gpu}}]", want: "g6.xlarge"},
		{name: "listed as absent", spec: byTerms(labelIs(group, "DoesNotExist")), types: "instanceTypes: [{name: g6.xlarge, labels: {" + group + ": []}}]", want: "g6.xlarge"},
		{name: "another cloud's", spec: byTerms(labelIs(group, "NotIn", "system")), args: "--instance-types g2-*", want: "g2-standard-4"},
		{name: "driver version", spec: byTerms(labelIs(major, "Gt", "550")), types: cheapL4DearH100, reason: major + " is not known before the node exists: pass --driver-version"},
		{name: "new driver", spec: byTerms(labelIs(major, "Gt", "550")), types: cheapL4DearH100, args: "--driver-version 580.95.05", want: "g6.2xlarge"},
		{name: "old driver", spec: byTerms(labelIs(major, "Gt", "550")), types: cheapL4DearH100, args: "--driver-version 535.104.05", reason: "will be 535"},
		{name: "another term holds", spec: byTerms(labelIs(group, "NotIn", "x"), labelIs("nvidia.com/gpu.family", "In", "hopper")), types: cheapL4DearH100, want: "p5.4xlarge"},
		{name: "another term may hold", spec: byTerms(labelIs(group, "Exists"), labelIs("team", "In", "a")), args: inTwoZones, want: "g6.xlarge team=a"},
		{name: "another term holds in one zone", spec: byTerms(labelIs(group, "NotIn", "x"), labelIs(zone, "In", "b")), args: inTwoZones, want: "g6.xlarge " + zone + "=b"},
	}
	for operator, values := range map[string][]string{"In": {"1"}, "NotIn": {"1"}, "Exists": nil, "DoesNotExist": nil, "Gt": {"1"}, "Lt": {"1"}} {
		cases = append(cases, labelCase{name: operator, spec: byTerms(labelIs(group, operator, values...)), types: cheapL4DearH100, reason: group + listIt})
	}
	checkLabelCases(t, cases...)
}

func TestLabelsThatFollowFromZoneAndCapacityType(t *testing.T) {
	const spot, capacityType = "cloud.google.com/gke-spot", "karpenter.sh/capacity-type"
	const offered = "instanceTypes: [{name: g2-standard-4, offerings: [{zone: us-east1-b, capacityType: on-demand, price: 3}, {zone: us-west1-a, capacityType: spot, price: 1}]}]"
	checkLabelCases(t, []labelCase{
		{name: "spot on GKE", spec: byLabels(spot + ": 'true'"), args: "--instance-types g2-*,g6.*", want: "g2-standard-4 " + spot + "=true " + capacityType + "=spot"},
		{name: "spot and on demand", spec: byLabels(spot + ": 'true', " + capacityType + ": on-demand"), args: "--instance-types g2-standard-4", reason: spot},
		{name: "not spot", spec: byTerms(labelIs(spot, "DoesNotExist")), types: offered, want: "g2-standard-4 " + capacityType + "=on-demand topology.kubernetes.io/zone=us-east1-b"},
		{
			name: "spot on EKS", spec: byLabels("eks.amazonaws.com/capacityType: SPOT"), args: "--instance-types g2-*,g6.*",
			want: "g6.xlarge eks.amazonaws.com/capacityType=SPOT " + capacityType + "=spot",
		},
		{
			name: "region", spec: byLabels("topology.kubernetes.io/region: us-west-2"), args: "--instance-types g6.xlarge --zones us-east-1a,us-west-2b",
			want: "g6.xlarge topology.kubernetes.io/region=us-west-2 topology.kubernetes.io/zone=us-west-2b",
		},
		{name: "another region", spec: byLabels("topology.kubernetes.io/region: us-west-2"), args: "--instance-types g6.xlarge --zones us-east-1a", reason: "us-east-1"},
		{name: "no zones", spec: byLabels("topology.kubernetes.io/region: us-west-2"), args: "--instance-types g6.xlarge", want: "g6.xlarge topology.kubernetes.io/region=us-west-2"},
	}...)
}

func TestTheDefaultIsAWholeGPUOnAMD64WithRoomForThePod(t *testing.T) {
	checkLabelCases(t, []labelCase{
		{name: "one GPU", want: "g4dn.xlarge"},
		{name: "many CPUs", resources: "nvidia.com/gpu: 1, cpu: 28", want: "g4dn.8xlarge"},
		{name: "two GPUs", resources: "nvidia.com/gpu: 2", args: "--instance-types g5*", want: "g5.12xlarge"},
		{name: "all of a machine's memory", resources: "nvidia.com/gpu: 1, memory: 16Gi", args: "--instance-types g6*", want: "g6.2xlarge"},
		{name: "too many CPUs", resources: "nvidia.com/gpu: 1, cpu: 4", args: "--instance-types g6.xlarge", reason: "cpu: 3920m of 3920m left"},
		{name: "a file states more", resources: "nvidia.com/gpu: 1, cpu: 4", types: "instanceTypes: [{name: g6.xlarge, allocatable: {cpu: 4}}]", want: "g6.xlarge"},
		{name: "a file omits memory", resources: "nvidia.com/gpu: 1, memory: 20Gi", types: "instanceTypes: [{name: g6.xlarge, allocatable: {cpu: 4}}]", reason: "memory: 14162Mi"},
		{name: "asks for Arm", spec: byLabels("kubernetes.io/arch: arm64"), want: "g5g.xlarge"},
		{name: "asks for a virtual GPU", spec: byLabels("karpenter.k8s.aws/instance-family: g6f"), want: "g6f.large"},
		{name: "names a virtual GPU", args: "--instance-types g6f.large,g6.xlarge", want: "g6f.large"},
	}...)
}

func TestDaemonSetsRunOnTheLabelsThatANodeWillGet(t *testing.T) {
	for labels, want := range map[string]string{
		"nvidia.com/gpu.present: 'true'":                      "g6.4xlarge",
		"karpenter.sh/initialized: 'true'":                    "g6.4xlarge",
		"feature.node.kubernetes.io/pci-10de.present: 'true'": "g6.4xlarge",
		"nvidia.com/gpu.deploy.dcgm: 'true'":                  "g6.4xlarge", // It may run.
		"nvidia.com/mig.capable: 'true'":                      "g6.2xlarge",
		"cloud.google.com/gke-gpu: 'true'":                    "g6.2xlarge",
		"eks.amazonaws.com/capacityType: SPOT":                "g6.2xlarge eks.amazonaws.com/capacityType=ON_DEMAND karpenter.sh/capacity-type=on-demand",
	} {
		checkLabelCases(t, labelCase{name: labels, resources: "nvidia.com/gpu: 1, cpu: 7", args: "--instance-types g6.2xlarge,g6.4xlarge", want: want, more: `---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: monitor}
spec:
  selector: {matchLabels: {name: monitor}}
  template:
    metadata: {labels: {name: monitor}}
    spec: {containers: [{name: main, image: monitor, resources: {requests: {cpu: 2}}}], ` + byLabels(labels) + "}\n"})
	}
}

func TestASelectorForNVIDIAsDriverFindsAdaLovelace(t *testing.T) {
	labelCase{
		spec: "resourceClaims: [{name: gpu, resourceClaimName: ada}]", resources: "cpu: 1",
		args: "--driver-name gpu.nvidia.com --instance-types g5.xlarge,g6e.xlarge", want: "g6e.xlarge", more: `---
apiVersion: resource.k8s.io/v1
kind: ResourceClaim
metadata: {name: ada}
spec:
  devices:
    requests:
    - name: gpu
      exactly:
        deviceClassName: gpu.nvidia.com
        selectors: [{cel: {expression: 'device.attributes["gpu.nvidia.com"].architecture == "Ada Lovelace"'}}]
`}.check(t)
}
