package preflight

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// withKarpentersDRA has the setup of the guide. The variable is the one that Karpenter's chart 1.15.3
// renders for settings.enableDRA.
const withKarpentersDRA = `
driverName: gpu.nvidia.com
objects:
- {kind: Node, metadata: {name: a}, status: {allocatable: {nvidia.com/gpu: 1}}}
- kind: Pod
  metadata: {namespace: kube-system, name: karpenter}
  spec: {containers: [{name: controller, env: [{name: AWS_FEATURE_GATES, value: "NodeClassCEL=false,DRANVIDIAGPU=true,DRAEFA=true"}]}]}
- kind: DeviceClass
  metadata:
    name: gpu.nvidia.com
    labels: {helm.sh/chart: apportion-0.9.0}
    annotations: {apportion.dev/requests: '{"counts":"all"}', apportion.dev/new-nodes: '{"arguments":["--no-partitions=true"]}'}
- {kind: DeviceClass, metadata: {name: share.gpu.nvidia.com}, spec: {selectors: [{cel: {expression: device.allowMultipleAllocations}}]}}
- kind: NodePool
  metadata: {name: gpu}
  spec:
    limits: {nodes: 20}
    template: {spec: {nodeClassRef: {name: shared}, requirements: [{key: karpenter.k8s.aws/instance-family, operator: In, values: [g6]}]}}
`

func karpenterSnapshot(t *testing.T, replacements ...string) (Snapshot, Options) {
	t.Helper()
	var cluster state
	if err := yaml.Unmarshal([]byte(strings.NewReplacer(replacements...).Replace(withKarpentersDRA)), &cluster); err != nil {
		t.Fatal(err)
	}

	s, o := cluster.snapshot(t)
	s.EC2NodeClasses = decode[[]metav1.PartialObjectMetadata](t, []byte(`[
		{"metadata": {"name": "shared", "annotations": {"karpenter.k8s.aws/nvidia-consumable-capacity": "memory"}}},
		{"metadata": {"name": "counted", "annotations": {"karpenter.k8s.aws/nvidia-consumable-capacity": "4"}}}]`))
	return s, o
}

func karpenterFindings(s Snapshot, o Options) []Finding {
	return slices.DeleteFunc(Check(s, o).Findings, func(f Finding) bool { return f.Check != Karpenter || f.Severity == Note })
}

func TestEachSettingThatKarpentersDRALacksIsNamed(t *testing.T) {
	const (
		gateOn  = "DRANVIDIAGPU=true"
		gateOff = "DRANVIDIAGPU=false"
		matches = "device.allowMultipleAllocations"
	)
	for _, test := range []struct {
		name         string
		replacements []string
		severity     Severity
		words        string
	}{
		{name: "the guide's setup"},
		{name: "a limit on cpu", replacements: []string{"nodes: 20", "cpu: 100"}},
		{"DRA is off in Karpenter", []string{gateOn, gateOff}, MigrationBlocker, "Set settings.enableDRA=true in Karpenter's chart."},
		{"another name", []string{"gpu.nvidia.com", "gpu.apportion.dev"}, MigrationBlocker, "Set driverName=gpu.nvidia.com (only while no pod uses a GPU"},
		{"counts in some namespaces", []string{`"all"`, `"labeled"`}, MigrationBlocker, "Set requests.counts=all (together with the migration"},
		{"no webhook", []string{"apportion.dev/requests", "other"}, MigrationBlocker, "Set requests.counts=all"},
		{"damaged settings", []string{`"all"}`, ""}, MigrationBlocker, "apply the chart again"},
		{"the share class for Kueue", []string{matches, "device.driver"}, Warning, "deviceClasses.share.karpenter=true. Quotas"},
		{"partitions", []string{"--no-partitions=true", ""}, Warning, "Set partitions.enabled=false."},
		{"shares by number", []string{"name: shared", "name: counted"}, Warning, "nvidia-consumable-capacity=memory"},
		{"a limit on GPUs", []string{"nodes: 20", "nvidia.com/gpu: 20"}, Warning, "Add nodes or cpu"},
		{"a pool that only allows GPUs", []string{`"all"`, `"none"`, "instance-family", "other"}, Warning, "Set requests.counts=all"},
		{"neither way is chosen", []string{gateOn, gateOff, matches, "device.driver"}, MigrationBlocker, "provisioner.initializeNodes=true"},
	} {
		t.Run(test.name, func(t *testing.T) {
			findings := karpenterFindings(karpenterSnapshot(t, test.replacements...))
			if test.words == "" {
				wantFindings(t, findings)
				return
			}

			wantFindings(t, findings, fmt.Sprint(test.severity, " karpenter: NodePool gpu"))
			if len(findings) > 0 && !strings.Contains(findings[0].Remedy, test.words) {
				t.Errorf("the remedy %q lacks %q", findings[0].Remedy, test.words)
			}
		})
	}
}

func TestAnUnreadNodeClassIsNotSaidToLackItsAnnotation(t *testing.T) {
	s, o := karpenterSnapshot(t)
	s.EC2NodeClasses = nil
	s.Unread[EC2NodeClasses] = "forbidden"

	findings := karpenterFindings(s, o)
	if len(findings) != 1 || findings[0].Severity != Warning || !strings.Contains(findings[0].Message, "could not be checked: forbidden") {
		t.Errorf("the findings are %+v", findings)
	}
}

func TestTheValuesLeaveKarpentersSettingsToTheUser(t *testing.T) {
	report := Check(karpenterSnapshot(t, "gpu.nvidia.com", "gpu.apportion.dev", "annotations", "other"))
	values, err := json.Marshal(report.Values)
	if err != nil {
		t.Fatal(err)
	}

	for _, unasked := range []string{"gpu.nvidia.com", `"counts"`, `"share"`, `"enabled":false`} {
		if strings.Contains(string(values), unasked) {
			t.Errorf("%s is in %s", unasked, values)
		}
	}
}
