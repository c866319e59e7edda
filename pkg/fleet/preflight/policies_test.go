package preflight

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func TestWhichPoliciesAreRulesOnCounts(t *testing.T) {
	const (
		kubernetes = "admissionregistration.k8s.io/v1"
		kyverno    = "kyverno.io/v1"
	)
	for _, test := range []struct {
		name, api, spec string
		named           bool
	}{
		{"CEL", kubernetes, `validations: [{expression: 'object.spec.containers.all(c, !("nvidia.com/gpu" in c.resources.limits))'}]`, true},
		{"a partition", kubernetes, `validations: [{expression: "c.resources.limits['nvidia.com/mig-1g.10gb'] < 2"}]`, true},
		{"a pattern", kyverno, `rules: [{validate: {pattern: {spec: {containers: [{resources: {limits: {=(nvidia.com/gpu): "<3"}}}]}}}}]`, true},
		{"a JSON pointer", kyverno, `rules: [{mutate: {patchesJson6902: '[{op: test, path: /spec/containers/0/resources/limits/nvidia.com~1gpu, value: 1}]'}}]`, true},
		{"Rego", "templates.gatekeeper.sh/v1", `targets: [{rego: 'deny { input.review.object.spec.containers[_].resources.limits["nvidia.com/gpu"] }'}]`, true},
		{"a parameter", "constraints.gatekeeper.sh/v1beta1", `parameters: {names: [nvidia.com/gpu]}`, true},
		{"a prefix", kubernetes, `validations: [{expression: "c.resources.limits.all(name, !name.startsWith('nvidia.com/'))"}]`, true},
		{"a prefix of labels", kubernetes, `validations: [{expression: "object.metadata.labels.all(name, !name.startsWith('nvidia.com/'))"}]`, false},
		{"a label", kyverno, `rules: [{validate: {pattern: {spec: {nodeSelector: {nvidia.com/gpu.product: "?*"}, containers: [{resources: {limits: {cpu: "?*"}}}]}}}}]`, false},
		{"the taint", kyverno, `rules: [{match: {resources: {kinds: [Pod]}}, mutate: {patchStrategicMerge: {spec: {tolerations: [{key: nvidia.com/gpu}]}}}}]`, false},
		{"claims too", kubernetes, `validations: [{expression: '!has(object.spec.resourceClaims) && !("nvidia.com/gpu" in c.resources.limits)'}]`, true},
		{"a prefix of partitions", kubernetes, `validations: [{expression: 'object.spec.containers.all(c, !c.?resources.?limits.orValue({}).exists(name, name.startsWith("nvidia.com/mig-")))'}]`, true},
		{"a change of converted pods too", kyverno, `rules: [{preconditions: [apportion.dev/requested, 'limits."nvidia.com/gpu"'], mutate: {}}]`, true},
	} {
		policy := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte("{apiVersion: "+test.api+", kind: Policy, metadata: {name: p}, spec: {"+test.spec+"}}"), policy); err != nil {
			t.Fatal(err)
		}

		var found policies
		misses := test.named && strings.Contains(test.spec, "mutate:") && !strings.Contains(test.spec, "apportion.dev/requested")
		if err := found.add(policy); err != nil || (len(found.onCounts) > 0) != test.named || (len(found.mutating) > 0) != misses {
			t.Errorf("%s: got %+v and %v", test.name, found, err)
		}

		for chart, ofSite := range map[string]bool{"apportion-0.16.0": false, "apportion-policies-1.0.0": true} {
			found = policies{}
			policy.SetLabels(map[string]string{"helm.sh/chart": chart})
			if err := found.add(policy); err != nil || (len(found.onCounts) > 0) != (test.named && ofSite) {
				t.Errorf("%s, of the chart %s: got %+v and %v", test.name, chart, found, err)
			}
		}
	}
}
