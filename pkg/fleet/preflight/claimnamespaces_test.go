package preflight

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

const (
	classWith  = `{kind: DeviceClass, metadata: {name: gpu.apportion.dev, annotations: {apportion.dev/requests: "{}", apportion.dev/claim-namespaces: %q}}, spec: {extendedResourceName: nvidia.com/gpu, selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}`
	migClass   = `{kind: DeviceClass, metadata: {name: mig.apportion.dev}, spec: {selectors: [{cel: {expression: 'device.driver == "gpu.apportion.dev"'}}]}}`
	pluginNode = `{kind: Node, metadata: {name: a}, status: {allocatable: {nvidia.com/gpu: 2}}}`
	teamWith   = `{kind: Namespace, metadata: {name: team, labels: {%s}}}`
	claimOf    = `{kind: ResourceClaim, metadata: {namespace: team, name: c, annotations: {%s}}, spec: {devices: {requests: [{name: r, exactly: {deviceClassName: %s}}]}}, status: {reservedFor: [{uid: p}]}}`
	templateOf = `{kind: ResourceClaimTemplate, metadata: {namespace: team, name: %s}, spec: {spec: {devices: {requests: [{name: r, exactly: {deviceClassName: %s}}]}}}}`
	podWith    = `{kind: Pod, metadata: {namespace: team, name: p, uid: p}, spec: {nodeName: a, containers: [{name: main, resources: {limits: {%s}}}]}}`
	claimPod   = `{kind: Pod, metadata: {namespace: team, name: p, uid: p}, spec: {nodeName: a, resourceClaims: [{name: gpu, resourceClaimTemplateName: t}]}}`
)

func snapshotOf(t *testing.T, objects ...string) (Snapshot, Options) {
	t.Helper()
	var st state
	for _, text := range objects {
		data, err := yaml.YAMLToJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		st.Objects = append(st.Objects, json.RawMessage(data))
	}
	return st.snapshot(t)
}

func findingsOf(r Report, check Name) []Finding {
	var findings []Finding
	for _, f := range r.Findings {
		if f.Check == check {
			findings = append(findings, f)
		}
	}
	return findings
}

func TestTheChoiceOfClaimNamespaces(t *testing.T) {
	claim := fmt.Sprintf(claimOf, "", "gpu.apportion.dev")
	nvidias := fmt.Sprintf(claimOf, "", "gpu.nvidia.com")
	count := fmt.Sprintf(claimOf, `resource.kubernetes.io/extended-resource-claim: "true"`, "gpu.apportion.dev")
	const plugin = `{kind: DaemonSet, metadata: {name: nvidia-device-plugin}, spec: {template: {spec: {volumes: [{hostPath: {path: /var/lib/kubelet/device-plugins}}]}}}, status: {currentNumberScheduled: %d}}`

	for _, test := range []struct {
		name, driver string
		objects      []string
		hasRule      bool
		want         string
	}{
		{name: "a new cluster", want: "all"},
		{name: "a device plugin", objects: []string{pluginNode}, want: "labeled"},
		{name: "a device plugin that is starting", objects: []string{fmt.Sprintf(plugin, 1)}, want: "labeled"},
		{name: "a DaemonSet without pods", objects: []string{fmt.Sprintf(plugin, 0)}, want: "all"},
		{name: "a rule", hasRule: true, want: "labeled"},
		{name: "installed with all", objects: []string{fmt.Sprintf(classWith, "all"), pluginNode}, hasRule: true, want: "all"},
		{name: "installed with labeled", objects: []string{fmt.Sprintf(classWith, "labeled"), claim}, want: "labeled"},
		{name: "0.15.0 with a claim", objects: []string{fmt.Sprintf(classWith, ""), pluginNode, claim}, hasRule: true, want: "all"},
		{name: "0.15.0 with plain counts", objects: []string{fmt.Sprintf(classWith, ""), count}, hasRule: true, want: "labeled"},
		{name: "NVIDIA's claims under its name", driver: nvidiaDriver, objects: []string{pluginNode, nvidias}, want: "all"},
		{name: "NVIDIA's claims under our name", objects: []string{pluginNode, nvidias}, want: "labeled"},
	} {
		s, o := snapshotOf(t, test.objects...)
		if test.driver != "" {
			o.DriverName = test.driver
		}
		if test.hasRule {
			s.policies.onCounts = []string{"ClusterPolicy two"}
		}

		if got := Check(s, o).Values["claimNamespaces"]; got != test.want {
			t.Errorf("%s: got %v, want %s", test.name, got, test.want)
		}
	}
}

func TestWhichNamespacesAreInTheLabelCommand(t *testing.T) {
	const (
		autoscaler = `{kind: ConfigMap, metadata: {name: cluster-autoscaler-status}}`
		generated  = "0123456789abcdef0123.limits.gpu.apportion.dev"
		translates = `apportion.dev/translate-counts: "true"`
	)
	labeled := fmt.Sprintf(classWith, "labeled")
	hami := fmt.Sprintf(podWith, "nvidia.com/gpu: 1, nvidia.com/gpumem: 1000")
	count := fmt.Sprintf(podWith, "nvidia.com/gpu: 1")

	for _, test := range []struct {
		name, labels string
		objects      []string
		want         bool
	}{
		{"HAMi", "", []string{hami}, true},
		{"allowed", `apportion.dev/allow-claims: "true"`, []string{hami}, false},
		{"denied", `apportion.dev/allow-claims: "false"`, []string{hami}, false},
		{"under all", "", []string{hami, fmt.Sprintf(classWith, "all")}, false},
		{"a claim", "", []string{labeled, fmt.Sprintf(claimOf, "", "gpu.apportion.dev")}, true},
		{"a template", "", []string{fmt.Sprintf(templateOf, "t", "mig.apportion.dev")}, true},
		{"another driver's template", "", []string{fmt.Sprintf(templateOf, "t", "nic.example.com")}, false},
		{"the template of an earlier share", "", []string{fmt.Sprintf(templateOf, generated, "gpu.apportion.dev")}, true},
		{"the template of a refused share", "", []string{labeled, fmt.Sprintf(templateOf, generated, "gpu.apportion.dev")}, false},
		{"a class by name", "", []string{fmt.Sprintf(podWith, "deviceclass.resource.kubernetes.io/gpu.apportion.dev: 1")}, true},
		{"a class in requests", "", []string{strings.Replace(fmt.Sprintf(podWith, "deviceclass.resource.kubernetes.io/gpu.apportion.dev: 1"), "limits", "requests", 1)}, true},
		{"a converted count", translates, []string{count, autoscaler}, true},
		{"a count in another namespace", "", []string{count, autoscaler}, false},
		{"values that convert no counts", translates, []string{count}, false},
	} {
		r := Check(snapshotOf(t, append(test.objects, pluginNode, fmt.Sprintf(teamWith, test.labels))...))
		if got := strings.Contains(r.Problems(), "\n    kubectl label --overwrite namespace team apportion.dev/allow-claims=true\n"); got != test.want {
			t.Errorf("%s: want the command: %t, got\n%s", test.name, test.want, r.Problems())
		}
	}
}

func TestTheCommandAndTheNoteLeaveNothingOut(t *testing.T) {
	var objects, names []string
	for i := 10; i < 40; i++ {
		name := fmt.Sprint("team-", i)
		names = append(names, name)
		objects = append(objects, strings.Replace(fmt.Sprintf(teamWith, ""), "team", name, 1), strings.Replace(fmt.Sprintf(templateOf, "t", "gpu.apportion.dev"), "team", name, 1))
	}
	s, o := snapshotOf(t, objects...)
	for _, name := range names {
		policy := unstructured.Unstructured{Object: map[string]any{"kind": "Policy", "spec": `limits["nvidia.com/gpu"]`}}
		policy.SetName(name)
		if err := s.policies.add(&policy); err != nil {
			t.Fatal(err)
		}
	}

	got := Check(s, o).Problems()
	if !strings.Contains(got, strings.Join(names, " ")) || strings.Count(got, "- Policy team-") != len(names) {
		t.Errorf("got\n%s", got)
	}
}

func TestARoleThatMayNotListTemplatesKeepsItsExitStatus(t *testing.T) {
	s, o := snapshotOf(t, pluginNode)
	s.Unread[ClaimTemplates] = "forbidden"
	if r := Check(s, o); len(r.NotChecked) > 0 || len(findingsOf(r, ClaimNamespaces)) != 1 {
		t.Errorf("not checked: %v; findings: %v", r.NotChecked, findingsOf(r, ClaimNamespaces))
	}
}
