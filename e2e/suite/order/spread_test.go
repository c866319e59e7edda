package order

import (
	"context"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/shell"
)

// Node a has four GPUs with four replicas each, and node b has four whole GPUs.
const spreadValues = `{requests: {counts: all, spread: %t}, packing: {enabled: true}, sharing: {products: [{product: "*T4*", replicas: 4}]}}`

// createAtOnce creates a Deployment, and returns how many of its pods run on each GPU that has any.
func createAtOnce(r shell.Rig, pods int, nodeSelector string) string {
	r.Helper()
	r.Apply(`{apiVersion: apps/v1, kind: Deployment, metadata: {name: app, namespace: default}, spec: {replicas: %d, selector: {matchLabels: {app: app}},
		template: {metadata: {labels: {app: app}}, spec: {terminationGracePeriodSeconds: 1, nodeSelector: {%s},
		containers: [{name: main, image: %q, command: [sleep, 1d], resources: {limits: {nvidia.com/gpu: 1}}}]}}}}`, pods, nodeSelector, cluster.BusyboxImage)
	r.Await(fmt.Sprintf("^(Running ?){%d}$", pods), "kubectl get pods -o jsonpath={..phase}")

	onGPU := map[string]int{}
	for device := range strings.FieldsSeq(r.Do("kubectl get resourceclaims -o jsonpath={..allocation.devices.results[*].device}")) {
		onGPU[device]++
	}
	return fmt.Sprint(slices.Sorted(maps.Values(onGPU)))
}

func deleteAll(r shell.Rig) {
	r.Do("kubectl delete deployment app --cascade=foreground --timeout=3m")
	r.Await("^$", "kubectl get resourceclaims -o name")
}

// wantCharged checks that each of four pods is charged a quarter of a GPU, and that nothing shows a turn.
func wantCharged(r shell.Rig) {
	r.Helper()
	exporter := r.Await(`^\S+$`, "kubectl get pods -n apportion-system -l app.kubernetes.io/component=exporter --field-selector=spec.nodeName=a -o jsonpath={.items[*].metadata.name}")
	sum := func(metrics, name string) (seconds float64) {
		for _, match := range regexp.MustCompile(`(?m)^`+name+`\{.*\} (\S+)$`).FindAllStringSubmatch(metrics, -1) {
			value, err := strconv.ParseFloat(match[1], 64)
			r.Must(err)
			seconds += value
		}
		return seconds
	}

	var held, free float64
	r.Must(cluster.Eventually(r.Context(), "the pods are charged for a quarter of the node's time", func(context.Context) (bool, error) {
		metrics, err := r.Try("scrape " + exporter + " 9400")
		if err != nil {
			return false, err
		}
		moreHeld := sum(metrics, "apportion_allocated_gpu_seconds_total") - held
		moreFree := sum(metrics, "apportion_unallocated_gpu_seconds_total") - free
		held += moreHeld
		free += moreFree
		return math.Abs(moreHeld/(moreHeld+moreFree)-0.25) < 0.001, fmt.Errorf("%g seconds were held, and %g were free", moreHeld, moreFree)
	}))

	for _, command := range []string{"apportion owners -o json", "kubectl get resourceclaims -o jsonpath={..status.devices}"} {
		if output := r.Do(command); strings.Contains(output, `"turn"`) {
			r.Errorf("%s prints %s", command, output)
		}
	}
}

func TestReplicasThatAreCreatedAtOnceAreSpread(t *testing.T) {
	const onA = "kubernetes.io/hostname: a"
	r := shell.Start(t, "spread", cluster.NodeSpec{Name: "a", FakeGPUs: "t4:4"}, cluster.NodeSpec{Name: "b", FakeGPUs: "l4:4"})
	r.Install(fmt.Sprintf(spreadValues, true))
	r.Apply(`{apiVersion: v1, kind: ResourceQuota, metadata: {name: gpus, namespace: default}, spec: {hard: {gpu.apportion.dev.deviceclass.resource.k8s.io/devices: 16}}}`)
	r.Await("16", "kubectl get resourcequota gpus -o jsonpath={.status.hard}")

	for _, test := range []struct {
		pods               int
		nodeSelector, want string
	}{
		{8, "", "[1 1 1 1 1 1 1 1]"},
		{16, onA, "[4 4 4 4]"},
		{8, onA, "[2 2 2 2]"},
	} {
		if got := createAtOnce(r, test.pods, test.nodeSelector); got != test.want {
			t.Errorf("%+v: the GPUs have %s pods", test, got)
		}
		deleteAll(r)
	}

	if got := createAtOnce(r, 4, onA); got != "[1 1 1 1]" {
		t.Errorf("four pods: the GPUs have %s pods", got)
	}
	wantCharged(r)

	r.Step("the value is turned off", func(r shell.Rig) {
		const pods = "kubectl get pods -o jsonpath={.items[*].metadata.uid}"
		before := r.Do(pods)
		r.Install(fmt.Sprintf(spreadValues, false))
		r.Await("^$", "kubectl get resourceslices -o jsonpath={..capacity.turn}")

		// After a reboot, the kubelet has the claims prepared again.
		r.Must(r.Cluster.Node("a").Reboot(r.Context()))
		r.Await("^(1 ?){4}$", "kubectl get pods -o jsonpath={..restartCount}")
		r.Await("GPU 0", "kubectl exec deployment/app -- nvidia-smi -L")
		if after := r.Do(pods); after != before {
			r.Errorf("the pods were %s, and are %s", before, after)
		}

		deleteAll(r)
		createAtOnce(r, 4, onA)
		wantCharged(r)
	})
}
