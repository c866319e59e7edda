package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/deviceplugin"
	"apportion.dev/apportion/e2e/internal/shell"
)

// The guide for large clusters asks to drain only pods with shares or replicas.
func TestSharingIsTurnedOffAndOnUnderRunningPods(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	admin := shell.Rig{T: t, Cluster: r.cluster, Client: r.client, Patience: cluster.Patience}
	deviceplugin.NeverInTwoPods(t, r.client, "default")
	r.deploy(t, current)
	r.kubectl(t, "rollout", "status", "--namespace", namespace, "deployment/apportion-webhook")

	create := func(name, limits string) {
		admin.Apply(`{apiVersion: v1, kind: Pod, metadata: {name: %s, namespace: default}, spec: {nodeSelector: {kubernetes.io/hostname: node-a},
			terminationGracePeriodSeconds: 1, containers: [{name: work, image: %q, command: [sleep, 1d], resources: {limits: {%s}}}]}}`, name, cluster.BusyboxImage, limits)
	}
	r.holders = map[string]types.UID{"claim": r.start(t, "claim", nodeA)}
	hold := func(name, limits string) {
		create(name, limits)
		r.holders[name] = r.awaitPod(t, name)
	}
	hold("count", "nvidia.com/gpu: 1")
	hold("forgotten-share", "apportion.dev/gpu-memory: 4Gi")

	for i, values := range [][]string{{"sharing.enabled=false", "partitions.wholeGPUsFirst=true"}, nil, {"sharing.enabled=false", "partitions.enabled=false"}, nil} {
		r.deploy(t, current, values...)
		shareable := "kubectl get resourceslices --field-selector=spec.nodeName=node-a -o jsonpath={..allowMultipleAllocations}"
		extras := []string{"nvidia.com/gpu: 1"}
		if values == nil {
			admin.Await("true", shareable)
			// It does not fit beside the other share.
			extras = append(extras, "apportion.dev/gpu-memory: 77Gi")
		} else {
			admin.Await("^(false ?)*$", shareable)
		}
		if !slices.Contains(values, "partitions.enabled=false") {
			extras = append(extras, "apportion.dev/partition-memory: 10Gi")
		}

		// Each holder has one of the eight GPUs, and outlives the next changes.
		hold(fmt.Sprint("holder-", i), "nvidia.com/gpu: 1")
		create("rest", fmt.Sprint("nvidia.com/gpu: ", 8-len(r.holders)))
		r.awaitPod(t, "rest")
		for _, limits := range extras {
			create("extra", limits)
			admin.Await("cannot allocate all claims", "kubectl get pod extra -o jsonpath={.status.conditions}")
			r.stop(t, "extra")
		}

		devices := strings.Fields(r.kubectl(t, "get", "resourceclaims", "--output=jsonpath={..allocation.devices.results[*].device}"))
		if distinct := slices.Compact(slices.Sorted(slices.Values(devices))); len(devices) != 8 || len(distinct) != 8 {
			t.Errorf("with %v, these GPUs are allocated: %v", values, devices)
		}
		r.stop(t, "rest")
		r.holdersKeptRunning(t)
	}
}
