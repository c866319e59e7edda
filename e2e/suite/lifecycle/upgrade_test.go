package lifecycle

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
	"apportion.dev/apportion/internal/testing/releases"
)

func TestUpgradesWithTheOperator(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	r.loadPrevious(t, releases.Commits()[1])
	r.loadPrevious(t, releases.Commits()[0])
	r.step(t, "the release before the newest", func(t *testing.T) { r.thereAndBack(t, releases.Commits()[1]) })
	r.step(t, "the newest release", func(t *testing.T) { r.thereAndBack(t, releases.Commits()[0], withVMs) })
	r.step(t, "a node is down", r.upgradeBesideADeadNode)
	r.step(t, "a setting is removed", r.cancelDriverUpgrade)
	r.step(t, "a policy demands a label", r.upgradeUnderPolicy)
}

const withVMs = "passthrough.enabled=true"

// change is the manual's command, which waits.
func (r *release) change(t *testing.T, values ...string) {
	t.Helper()
	_, err := r.helm(t, "upgrade", r.charts[current], "--reset-values", "--wait", "--set="+settings(append(values, withOperator)))
	must(t, err)
}

const podWithDevice = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %[1]s, namespace: default}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %[2]s}}]}}}
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: default}
spec:
  nodeSelector: {kubernetes.io/hostname: node-a}
  terminationGracePeriodSeconds: 1
  resourceClaims: [{name: gpu, resourceClaimTemplateName: %[1]s}]
  containers: [{name: work, image: %[3]q, command: [sleep, "86400"], resources: {claims: [{name: gpu}], limits: {%[4]s}}}]
`

// holdEachKind replaces the holders by pods on node-a, which the plugin that runs now prepares.
func (r *release) holdEachKind(t *testing.T, tag string, values []string) {
	kinds := map[string]struct{ request, limits string }{
		"whole":     {"gpu.apportion.dev", "nvidia.com/gpu: 1"},
		"share":     {request: "gpu.apportion.dev, capacity: {requests: {memory: 50Gi}}"},
		"mps":       {request: `gpu.apportion.dev, capacity: {requests: {memory: 50Gi, computePercent: "25"}}`},
		"partition": {request: "mig.apportion.dev"},
		"vm":        {request: "vfio.gpu.apportion.dev"},
	}
	if slices.Contains(values, withVMs) {
		machine, _, err := workload.Machine(r.cluster.Node(nodeA))
		must(t, err)
		must(t, machine.SetExtras("iommu"))
	} else {
		delete(kinds, "vm")
	}
	if tag != "853ff05" { // 0.4.0 has no requests in limits.
		kinds["in-limits"] = struct{ request, limits string }{"mig.apportion.dev", "apportion.dev/gpu-memory: 4500Mi"}
		r.kubectl(t, "rollout", "status", "--namespace", namespace, "deployment/apportion-webhook")
	}

	r.stop(t, "--all")
	r.holders = map[string]types.UID{}
	for _, name := range slices.Sorted(maps.Keys(kinds)) {
		must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, podWithDevice, name, kinds[name].request, cluster.BusyboxImage, kinds[name].limits)))
		r.holders[name] = r.awaitPod(t, name)
	}
}

func (r *release) thereAndBack(t *testing.T, previous string, values ...string) {
	old := r.deploy(t, previous, append(values, withOperator)...)
	r.holdEachKind(t, previous, values)

	r.change(t, values...)
	r.awaitPlugins(t, current)
	r.start(t, "of-the-new", nodeA)

	_, err := r.helm(t, "rollback", old, "--wait")
	must(t, err)
	r.awaitPlugins(t, previous)
	r.stop(t, "of-the-new")
	r.serves(t, nodeA, nodeB)
}

// The operator's own pod is on the node that goes down.
func (r *release) upgradeBesideADeadNode(t *testing.T) {
	r.deploy(t, releases.Commits()[0], withOperator, withVMs, `operator.nodeSelector.kubernetes\.io/hostname=`+nodeB)
	r.kubectl(t, "rollout", "status", "--namespace", namespace, "deployment/apportion-operator")
	must(t, r.cluster.Node(nodeB).PowerOff(t.Context()))
	r.awaitOutput(t, "Unknown", "get", "node", nodeB, `--output=jsonpath={.status.conditions[?(@.type=="Ready")].status}`)

	r.change(t, withVMs)
	const image = "apportion.dev/apportion:" + current
	r.awaitOutput(t, image+" "+image, "get", "pods", "--namespace", namespace, "--field-selector=spec.nodeName="+nodeA,
		"--selector=app.kubernetes.io/component in (kubelet-plugin,exporter)", "--output=jsonpath={.items[*].spec.containers[0].image}")
	r.serves(t, nodeA)

	must(t, r.cluster.Node(nodeB).Reboot(t.Context()))
	r.awaitPlugins(t, current)
}

func (r *release) cancelDriverUpgrade(t *testing.T) {
	r.holders["holder-b"] = r.start(t, "holder-b", nodeB)
	cordoned := []string{"get", "nodes", "--output=jsonpath={..unschedulable}"}
	r.deploy(t, current, withOperator, withVMs, "operator.fleet.driver.version=580.105.08")
	r.awaitOutput(t, "true", cordoned...)

	_, err := r.helm(t, "upgrade", r.charts[current], "--reset-values", "--wait", "--set="+settings([]string{withOperator, withVMs}), "--set-json=operator.fleet.driver={}")
	must(t, err)
	r.awaitOutput(t, "", cordoned...)
}

const labelPolicy = `
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: owner}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  validations: [{expression: "object.metadata.?labels.owner.hasValue()"}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: owner}
spec: {policyName: owner, validationActions: [Deny]}
`

func (r *release) upgradeUnderPolicy(t *testing.T) {
	must(t, r.cluster.Apply(t.Context(), []byte(labelPolicy)))
	r.kubectl(t, "taint", "nodes", "--all", "dedicated:NoSchedule")
	eventually(t, "the policy refuses a pod", func(ctx context.Context) (bool, error) {
		_, err := r.cluster.RunKubectl(ctx, nil, "run", "bare", "--image=none", "--dry-run=server")
		return err != nil, nil
	})

	r.change(t, withVMs, "commonLabels.owner=a", "commonTolerations[0].key=dedicated")
	r.awaitPlugins(t, current)
	_, err := r.helm(t, "test", "--logs")
	must(t, err)
}
