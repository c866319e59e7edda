package order

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
)

// podWith takes a name, the class and the rest of its request, the pod's node selector and the image.
const podWith = `
apiVersion: resource.k8s.io/v1
kind: ResourceClaimTemplate
metadata: {name: %[1]s, namespace: default}
spec: {spec: {devices: {requests: [{name: gpu, exactly: {deviceClassName: %[2]s}}]}}}
---
apiVersion: v1
kind: Pod
metadata: {name: %[1]s, namespace: default}
spec:
  terminationGracePeriodSeconds: 0
  nodeSelector: {%[3]s}
  resourceClaims: [{name: gpu, resourceClaimTemplateName: %[1]s}]
  containers: [{name: work, image: %[4]q, command: [sleep, "1000000"], resources: {requests: {cpu: 10m}, claims: [{name: gpu}]}}]
---`

func TestPacking(t *testing.T) {
	if testing.Short() {
		t.Skip("needs root and minutes for a cluster; make e2e-long runs it")
	}
	const (
		share    = "gpu.apportion.dev, capacity: {requests: {memory: 10Gi}}"
		seventh  = `mig.apportion.dev, selectors: [{cel: {expression: 'device.attributes["gpu.apportion.dev"].profile == "1g.10gb"'}}]`
		replica  = `gpu.apportion.dev`
		onH100   = "nvidia.com/mig.capable: 'true'"
		onT4, on = "kubernetes.io/hostname: t4", "kubernetes.io/hostname: "
	)
	r := start(t, map[string]any{
		"packing": map[string]any{"enabled": true}, "partitions": map[string]any{"wholeGPUsFirst": true},
		"sharing": map[string]any{"products": []any{map[string]any{"product": "*T4*", "replicas": 2}}},
	}, cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:8"}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:1"}, cluster.NodeSpec{Name: "t4", FakeGPUs: "t4:4"})
	run := func(request, selector string, names ...string) {
		var manifests string
		for _, name := range names {
			manifests += fmt.Sprintf(podWith, name, request, selector, cluster.BusyboxImage)
		}
		r.kubectl(manifests, "apply", "--filename=-")
		r.kubectl("", "wait", "--for=condition=Ready", "--timeout=5m", "pods", "--all")
	}
	// devices are those of all claims, once each.
	devices := func() []string {
		all := r.kubectl("", "get", "resourceclaims", `--output=jsonpath={range .items[*].status.allocation.devices.results[*]}{.pool}/{.device} {end}`)
		return slices.Compact(slices.Sorted(strings.FieldsSeq(all)))
	}
	empty := func() {
		r.kubectl("", "delete", "pods", "--all")
		r.until("no claim is left", func() bool { return len(devices()) == 0 })
	}
	labelled := func() bool {
		return r.kubectl("", "get", "nodes", "--selector=packing.apportion.dev/share-10", "--output=name") != ""
	}

	run(share, onH100, "share-0")
	r.until("its node has the label", labelled)
	run(share, onH100, "share-1")
	run(share, onH100, "share-2")
	preferred := r.kubectl("", "get", "pod", "share-1", "--output=jsonpath={.spec.affinity}")
	if got := devices(); len(got) != 1 || !strings.Contains(preferred, "share-10") {
		t.Errorf("three shares are on %v, and the second has the affinity %s", got, preferred)
	}
	empty()
	r.until("no node has the label", func() bool { return !labelled() })

	program, err := cluster.Program(t.Context(), "apportion")
	if err != nil {
		t.Fatal(err)
	}
	if output, err := exec.CommandContext(t.Context(), program, "check", "--kubeconfig", r.cluster.Kubeconfig(), "b").CombinedOutput(); err != nil {
		t.Errorf("apportion check: %v\n%s", err, output)
	}
	r.until("the check's claims are gone", func() bool { return len(devices()) == 0 })

	for i := range 4 {
		run(replica, onT4, fmt.Sprint("replica-", i))
		r.until("a GPU without a pod is first", func() bool {
			first := r.kubectl("", "get", "resourceslices", "--field-selector=spec.nodeName=t4", "--output=jsonpath={.items[*].spec.devices[0].name}")
			return i == 3 || !slices.Contains(devices(), "t4/"+strings.TrimSpace(first))
		})
	}
	if got := devices(); len(got) != 4 {
		t.Errorf("four replicas are on %v", got)
	}
	run(replica+", count: 2", onT4, "two")
	empty()

	r.kubectl("", "scale", "--namespace="+cluster.DriverNamespace, "deployment/apportion-webhook", "--replicas=0")
	r.kubectl("", "wait", "--namespace="+cluster.DriverNamespace, "--for=delete", "--timeout=3m", "pods", "--selector=app.kubernetes.io/component=webhook")
	var burst []string
	for i := range 56 {
		burst = append(burst, fmt.Sprint("partition-", i))
	}
	run(seventh, on+"a", burst...)
}

func (r *rig) until(what string, done func() bool) {
	r.t.Helper()
	if err := cluster.Eventually(r.t.Context(), what, func(context.Context) (bool, error) { return done(), nil }); err != nil {
		r.t.Fatal(err)
	}
}
