package preflight

import (
	"context"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"apportion.dev/apportion/e2e/cluster"
)

func testPolicies(t *testing.T, r *rig) {
	r.define(t, "kyverno.io/v1", "ClusterPolicy", "clusterpolicies")
	r.define(t, "constraints.gatekeeper.sh/v1beta1", "GPULimit", "gpulimits")
	for _, text := range []string{
		`{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: {name: whole-only}, spec: {
			matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]},
			validations: [{expression: 'object.spec.containers.all(c, !c.?resources.?limits.orValue({}).exists(name, name.startsWith("nvidia.com/mig-")))'}]}}`,
		`{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: two}, spec: {rules: [{mutate: {patchStrategicMerge: {resources: {limits: {(nvidia.com/gpu): "<3"}}}}}]}}`,
		`{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: labels}, spec: {rules: [{validate: {pattern: {metadata: {labels: {team: "?*"}}}}}]}}`,
		`{apiVersion: constraints.gatekeeper.sh/v1beta1, kind: GPULimit, metadata: {name: four}, spec: {parameters: {name: nvidia.com/gpu}}}`,
	} {
		var policy unstructured.Unstructured
		must(t, yaml.Unmarshal([]byte(text), &policy))
		r.create(t, &policy)
	}
	r.want(t, nil, "Warning admission-policies: ClusterPolicy two")
	values, notes := r.run(t, auditor, 0, "-o", "values")
	const rules = "  - ClusterPolicy two\n  - GPULimit four\n  - ValidatingAdmissionPolicy whole-only\n"
	if !strings.Contains(values, "claimNamespaces: labeled\n") || !strings.Contains(notes, rules) {
		t.Errorf("the values are\n%s\nand the notes\n%s", values, notes)
	}

	// This role lacks the three rules for policies.
	const remove = `{"op": "remove", "path": "/rules/9"}`
	role := r.kubectl(t, "", "get", "clusterrole", "apportion-preflight", "-o=jsonpath={.rules}")
	r.kubectl(t, "", "patch", "clusterrole", "apportion-preflight", "--type=json", "-p=["+remove+","+remove+","+remove+"]")
	r.enter(t, named(t, "the plugin's chart with configs"))
	r.awaitUnreadPolicies(t, true)
	r.kubectl(t, "", "patch", "clusterrole", "apportion-preflight", "--type=merge", `-p={"rules": `+role+"}")
	r.awaitUnreadPolicies(t, false)
}

// awaitUnreadPolicies also wants the exit status 0.
func (r *rig) awaitUnreadPolicies(t *testing.T, want bool) {
	t.Helper()
	must(t, cluster.Eventually(t.Context(), "the changed role to apply", func(context.Context) (bool, error) {
		text, _ := r.run(t, auditor, 0)
		return strings.Contains(text, "policies could not be read") == want, nil
	}))
}
