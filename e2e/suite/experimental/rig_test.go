// Package experimental tests ComputeDomains and passthrough, on one cluster of three nodes.
package experimental

import (
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

type rig struct{ shell.Rig }

func TestExperimental(t *testing.T) {
	r := shell.Start(t, "exp", cluster.NodeSpec{Name: "a", FakeGPUs: "gb200:2"}, cluster.NodeSpec{Name: "b", FakeGPUs: "gb200:2"}, cluster.NodeSpec{Name: "vm", FakeGPUs: "h100-sxm5-80gb:1"})
	r.Must(r.Cluster.LoadDriver(r.Context()))
	// Preemption has an admission policy for the same account.
	rig{r}.helm("install", "--create-namespace", "--set=computeDomains.enabled=true,passthrough.enabled=true,preemption.enabled=true")

	for name, scenario := range map[string]func(rig){"ComputeDomains": computeDomains, "passthrough": passthrough} {
		r.Step(name, func(r shell.Rig) {
			r.Parallel()
			scenario(rig{r})
		})
	}
}

// helm returns when Helm considers the release ready.
func (r rig) helm(verb string, flags ...string) {
	r.Helper()
	program, err := r.Cluster.HelmProgram(r.Context())
	r.Must(err)
	r.Must(r.Cluster.Helm(r.Context(), program, verb, append(flags, "--wait")...))
}

// pod creates one with a claim from a template.
func (r rig) pod(namespace, name, node, template, limits string) {
	r.Helper()
	r.Apply(`
apiVersion: v1
kind: Pod
metadata: {namespace: %s, name: %s}
spec:
  terminationGracePeriodSeconds: 1
  nodeSelector: {kubernetes.io/hostname: %s}
  resourceClaims: [{name: it, resourceClaimTemplateName: %s}]
  containers: [{name: work, image: %q, command: [sleep, "100000"], resources: {claims: [{name: it}], limits: {%s}}}]`,
		namespace, name, node, template, cluster.BusyboxImage, limits)
}
