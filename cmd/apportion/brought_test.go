package main

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/plantest"
)

func wantAnswer(t *testing.T, code int, said string, wantCode int, pattern string) {
	t.Helper()
	if code != wantCode || !regexp.MustCompile(pattern).MatchString(said) {
		t.Errorf("want status %d and %s, got %d: %s", wantCode, pattern, code, said)
	}
}

func deploymentWithLimits(replicas int, limits string) string {
	return fmt.Sprintf(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: d}, spec: {replicas: %d, selector: {matchLabels: {a: b}},
  template: {metadata: {labels: {a: b}}, spec: {containers: [{name: main, image: x, resources: {limits: {%s}}}]}}}}`+"\n---\n", replicas, limits)
}

func TestNewNodesHaveTheSettingsOfTheInstallation(t *testing.T) {
	const class = `{apiVersion: resource.k8s.io/v1, kind: DeviceClass, metadata: {name: gpu.apportion.dev, labels: {helm.sh/chart: apportion-1},
  annotations: {apportion.dev/new-nodes: '%s'}}, spec: {extendedResourceName: nvidia.com/gpu, selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}`
	pods := deploymentWithLimits(16, "nvidia.com/gpu: 1")

	for _, test := range []struct {
		settings, flags string
		code            int
		want            string
	}{
		{`{"arguments": ["--sharing-replicas=4", "--sharing-spread=true"]}`, "", 0, " 4 new nodes.*installation's settings.*--sharing-replicas=4"},
		{`{"arguments": ["--sharing-replicas=4"]}`, "--sharing-replicas=0", 0, " 16 new nodes"},
		{`{"arguments": ["--sharing-replicas=4"]}`, "--no-partitions", 0, " 4 new nodes"},
		{`{"arguments": ["--output=json"], "omitted": ["the profile a"]}`, "", 0, ` 16 new nodes.*"--output=json" is unknown.*without the profile a`},
		{`{"arguments": ["--sharing-replicas=many"]}`, "", 1, "apportion.dev/new-nodes.*apply the chart again"},
		{"", "", 0, " 16 new nodes"},
	} {
		code, said := simulated(t, pods+fmt.Sprintf(class, test.settings), append(strings.Fields(test.flags), "--instance-types=g6.xlarge")...)
		wantAnswer(t, code, said, test.code, test.want)
	}

	published := ok(t, "inventory", "--fake=l4:1", "--node-name=a", "--sharing-max-shares=2", "-o", "slices")
	code, said := simulated(t, pods+published, "--instance-types=g6.xlarge")
	wantAnswer(t, code, said, 0, "default settings")
}

func TestPlansForWhatPeopleBring(t *testing.T) {
	const pool = `---
{apiVersion: karpenter.sh/v1, kind: NodePool, metadata: {name: gpu}, spec: {template: {spec: {nodeClassRef: {group: %s, kind: NodeClass, name: a},
  requirements: [{key: karpenter.sh/capacity-type, operator: In, values: [on-demand, spot]}]}}}}`
	const selecting = `{apiVersion: v1, kind: Pod, metadata: {name: p}, spec: {resourceClaims: [{name: c, resourceClaimName: c}], containers: [{name: c, image: i}]}}
---
{apiVersion: resource.k8s.io/v1, kind: ResourceClaim, metadata: {name: c}, spec: {devices: {requests: [{name: r, exactly: {deviceClassName: gpu.apportion.dev,
  selectors: [{cel: {expression: "device.attributes['gpu.apportion.dev'].%s == 'a'"}}]}}]}}}`
	whole := podWithLimits("nvidia.com/gpu: 1")
	alone := func(more string) string { return podWithLimits("nvidia.com/gpucores: 100, " + more) }

	for _, test := range []struct {
		manifests, flags string
		code             int
		want             string
	}{
		{whole + fmt.Sprintf(pool, "eks.amazonaws.com"), "", 0, "Auto Mode does not support DRA"},
		{whole + fmt.Sprintf(pool, "karpenter.k8s.aws"), "", 0, "g6.xlarge spot"},
		{fmt.Sprintf(selecting, "product"), "", 3, `no device has the attribute "product"; try productName`},
		{fmt.Sprintf(selecting, "memory"), "", 3, "device.capacity"},
		{fmt.Sprintf(selecting, "profile"), "", 3, `use has\(\)`},
		{whole, "--kubernetes-version=1.34", 0, "1.36.*DRAExtendedResource"},
		{podWithLimits("apportion.dev/partition-memory: 10Gi"), "--kubernetes-version=1.36.1 --instance-types=p5.4xlarge", 3, "1.36.2"},
		{podWithLimits("apportion.dev/partition-memory: 10Gi"), "--kubernetes-version=1.36 --instance-types=p5.4xlarge", 0, "1g.10gb"},
		{deploymentWithLimits(1, "nvidia.com/gpumem: 4000") + alone("nvidia.com/gpumem: 8000"), "--translate=hami", 0, " 2 new nodes"},
		{alone("nvidia.com/gpu: 2"), "--translate=hami --instance-types=g6.12xlarge", 0, " 1 new node"},
		{alone("nvidia.com/gpumem: 30000"), "--translate=hami", 3, "L4"},
		{alone("nvidia.com/gpu: 1"), "--translate=hami,counts --sharing-spread --sharing-replicas=4", 3, "replicas"},
	} {
		code, said := simulated(t, test.manifests, append(strings.Fields(test.flags), "--instance-types=g6.xlarge")...)
		wantAnswer(t, code, said, test.code, test.want)
	}

	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: "h100-sxm5-80gb"})
	code, said := explained(t, podWithLimits("nvidia.com/mig-1g.10gb: 1"), "-f", savedAsFile(t, c))
	wantAnswer(t, code, said, 3, "partition-memory, or .*--mig-profiles 1g.10gb")
}

func TestWithoutADriverNoCommandSaysThatNobodyHoldsAGPU(t *testing.T) {
	for _, name := range []string{"owners", "top"} {
		stdout, stderr, err := planCommand(t, fakeCluster(t), name)
		if said := stdout + stderr; err != nil || strings.Contains(said, "Nobody") || !strings.Contains(said, "preflight") {
			t.Errorf("%s says %s, %v", name, said, err)
		}
	}
}

func TestReservedComputeIsShown(t *testing.T) {
	c := plantest.New(t)
	c.AddNode(plantest.Node{Name: "a", GPUs: 1, Product: "l4"})
	wants := plantest.Share("2Gi")
	wants[0].Exactly.Capacity.Requests["computePercent"] = resource.MustParse("60")
	c.AddPod(plantest.Pod{Name: "speech", Node: "a", Wants: wants})

	for _, name := range []string{"owners", "top"} {
		if stdout, _, err := planCommand(t, fakeCluster(t, c.Objects()...), name); !strings.Contains(stdout, "60% compute") {
			t.Errorf("%s says %s, %v", name, stdout, err)
		}
	}
}

func TestConvertFindsTheSharingInARepository(t *testing.T) {
	const (
		values  = `{config: {map: {default: "{version: v1, sharing: {timeSlicing: {resources: [{name: nvidia.com/gpu, replicas: 5}]}}}"}}}`
		release = "kind: HelmRelease\nspec: {chart: {spec: {chart: %s}}, values: %s}\n---\n"
	)
	plugin := fmt.Sprintf(release, "nvidia-device-plugin", values)
	others := map[string]string{
		"network/values.yaml": "operator: {replicas: 1}",
		"video/values.yaml":   "driver: nvidia\nresources: {limits: {nvidia.com/gpu: 1}}",
		"video/script.yaml":   "kind: ConfigMap\ndata: {run.sh: 'nvidia-smi: a: [', empty: ''}",
		"empty.yaml":          "# nothing",
		"nvidia/patch.yaml":   "- {op: add}",
	}

	for name, test := range map[string]struct{ text, want string }{
		"a release":            {plugin, "patch.yaml: skipped.*other programs: 4 skipped.*replicas: 5"},
		"a disabled plugin":    {fmt.Sprintf(release, "gpu-operator", "{devicePlugin: {enabled: false}, dcgmExporter: {serviceMonitor: {enabled: true}}}") + plugin, "not converted: dcgmExporter.serviceMonitor.*replicas: 5"},
		"a wrapper":            {"nvidia-device-plugin: " + values, "replicas: 5"},
		"a kustomization":      {"kind: Kustomization\nhelmCharts: [{name: nvidia-device-plugin, valuesInline: " + values + "}]", "replicas: 5"},
		"a selector":           {"nvidia-device-plugin: {nodeSelector: {gpu: big}}", "nodeSelector gpu=big is not converted"},
		"an unknown installer": {"kind: Node\n---\nkind: Bundle\nspec: " + values, "Bundle: skipped; its sharing settings are not converted"},
	} {
		files := fstest.MapFS{"apps/cards/all.yaml": {Data: []byte(test.text)}}
		for path, text := range others {
			files["apps/"+path] = &fstest.MapFile{Data: []byte(text)}
		}
		dir := t.TempDir()
		if err := os.CopyFS(dir, files); err != nil {
			t.Fatal(err)
		}

		said := strings.Join(strings.Fields(strings.ReplaceAll(ok(t, "convert", "-R", "-f", dir, "-o", "values"), "#", "")), " ")
		if !regexp.MustCompile(test.want).MatchString(said) || strings.Contains(said, "strategy: single") {
			t.Errorf("%s: want %s, got %s", name, test.want, said)
		}
	}
}
