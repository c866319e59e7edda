package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

const interruptMPS = "mps.acceptInterruption=true"

func refusedForMPS(t *testing.T, output string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(output, "under MPS: default/mps;") {
		t.Fatalf("want a refusal that names the pod default/mps, got %v:\n%s", err, output)
	}
}

func (r *release) changesBesideMPS(t *testing.T) {
	r.deploy(t, current)
	r.kubectl(t, "delete", "resourceclaimtemplate", "mps", "--ignore-not-found") // The test of the previous release leaves it.
	const request = `gpu.apportion.dev, capacity: {requests: {memory: 10Gi, computePercent: "25"}}`
	must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, podWithDevice, "mps", request, cluster.BusyboxImage, "")))
	r.awaitPod(t, "mps")
	r.awaitOutput(t, "True", "get", "resourceclaims", `--output=jsonpath={..conditions[?(@.type=="MPS")].status}`)
	before := r.awaitPlugins(t, current)

	t.Log("Changes that leave the kubelet plugin's pods alone pass, with and without the operator.")
	for _, values := range [][]string{{"webhook.replicas=2"}, {withOperator}, {withOperator, "webhook.replicas=2"}} {
		r.deploy(t, current, values...)
		output, err := r.upgrade(t, current, append(values, "minReadySeconds=0", "podLabels.x=y")...)
		refusedForMPS(t, output, err)
	}
	good := r.deploy(t, current, withOperator)
	r.awaitFleet(t)
	r.unchanged(t, before)

	t.Log("A direct edit waits, and an accepted change does not. Its rollback needs a decision of its own.")
	r.kubectl(t, "patch", "gpufleet", "default", "--type=merge", `--patch={"spec": {"labels": false}}`)
	r.awaitOutput(t, "MPSPodsRemain", "get", "gpufleet", "default", "--output", `jsonpath={.status.conditions[?(@.type=="Stalled")].reason}`)
	r.survivors(t, before, nodeA, nodeB)
	r.kubectl(t, "patch", "gpufleet", "default", "--type=merge", `--patch={"spec": {"labels": null}}`)
	r.awaitFleet(t)

	labels := []string{"get", "pods", "--namespace", namespace, "--selector=app.kubernetes.io/component=kubelet-plugin", "--output=jsonpath={.items[*].metadata.labels.x}"}
	r.deploy(t, current, withOperator, "podLabels.x=y", interruptMPS)
	r.awaitOutput(t, "y y", labels...)
	r.awaitFleet(t)
	r.awaitPlugins(t, current)
	output, err := r.helm(t, "rollback", good)
	refusedForMPS(t, output, err)
	_, err = r.helm(t, "rollback", good, "--no-hooks")
	must(t, err)
	r.awaitOutput(t, "", labels...)
	r.stop(t, "mps")
}
