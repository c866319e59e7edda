package preflight

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"
)

func TestWhichPoliciesMissPodsWithClaims(t *testing.T) {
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
		{"claims too", kubernetes, `validations: [{expression: '!has(object.spec.resourceClaims) && !("nvidia.com/gpu" in c.resources.limits)'}]`, false},
	} {
		policy := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte("{apiVersion: "+test.api+", kind: Policy, metadata: {name: p}, spec: {"+test.spec+"}}"), policy); err != nil {
			t.Fatal(err)
		}

		var found policies
		mutates := strings.Contains(test.spec, "mutate:")
		if err := found.add(policy); err != nil || (len(found.missed) > 0) != (test.named && mutates) {
			t.Errorf("%s: got %q and %v", test.name, found.missed, err)
		}

		found = policies{}
		if err := unstructured.SetNestedField(policy.Object, "request.userInfo.username != 'admin'", "spec", "condition"); err != nil {
			t.Fatal(err)
		}
		if err := found.add(policy); err != nil || (len(found.missed) > 0) != test.named {
			t.Errorf("%s, depending on the requester: got %q and %v", test.name, found.missed, err)
		}
	}
}
