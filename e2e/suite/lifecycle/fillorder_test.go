package lifecycle

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
)

const (
	withFillOrder = "fillOrder.enabled=true"
	nodeNumbers   = `--output=jsonpath={.items[*].metadata.labels.apportion\.dev/fill-order}`
	podWithGPUs   = `
---
apiVersion: v1
kind: Pod
metadata: {name: %s, namespace: default}
spec:
  terminationGracePeriodSeconds: 1
  containers: [{name: work, image: %q, command: [sleep, "86400"], resources: {limits: {nvidia.com/gpu: %d}, requests: {cpu: 200m, memory: 1Gi}}}]
`
)

func TestFillOrder(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newRelease(t)
	r.loadPrevious(t, previousRelease)
	r.step(t, "without the operator", func(t *testing.T) { r.fillOrderAndBack(t) })
	r.step(t, "with the operator", func(t *testing.T) { r.fillOrderAndBack(t, withOperator) })
}

func (r *release) fillOrderAndBack(t *testing.T, values ...string) {
	old := r.deploy(t, previousRelease, values...)
	r.deploy(t, current, append(values, withFillOrder)...)
	// The names' hashes are 10 and 10 modulo 13, and eight GPUs add 3.
	r.awaitOutput(t, "13 13", "get", "nodes", nodeNumbers)

	steps, err := page.Read("../../../docs/guides/packing.md")
	must(t, err)
	for _, step := range steps {
		if step.Command != "" {
			must(t, step.Compare(r.kubectl(t, strings.Fields(step.Command)[1:]...)))
		}
	}

	r.holders = map[string]types.UID{}
	r.runWithGPUs(t, 1, "small-0")
	r.runWithGPUs(t, 1, "small-1")
	r.runWithGPUs(t, 8, "large")
	r.stop(t, "--all")
	r.runWithGPUs(t, 1, "small-0", "small-1")
	r.runWithGPUs(t, 8, "large")
	r.awaitOutput(t, "node-b node-a node-a", "get", "pods", "--output=jsonpath={..nodeName}")

	// The labels that nodes get for their claims outlast the rollback too.
	r.awaitOutput(t, "off-for-claims off-for-claims", "get", "nodes", `--output=jsonpath={.items[*].metadata.labels.nvidia\.com/gpu\.deploy\.mig-manager}`)
	labels := []string{"get", "nodes", "--output=jsonpath={.items[*].metadata.labels}"}
	before := r.kubectl(t, labels...)

	r.deploy(t, current, values...)
	r.awaitOutput(t, "", "run", "p", "--image=none", "--dry-run=server", "--output=jsonpath={.spec.affinity}")
	r.deploy(t, current, append(values, withFillOrder)...)
	r.serves(t, nodeA)
	r.rollback(t, old, previousRelease)
	// The old plugin can still write its labels.
	r.kubectl(t, "label", "nodes", "--all", "nvidia.com/gpu.count-")
	r.awaitOutput(t, before, labels...)
	r.holdersKeptRunning(t)

	r.kubectl(t, "label", "nodes", "--all", "apportion.dev/fill-order-")
	r.stop(t, "--all")
	r.holders = nil
}

// runWithGPUs creates pods at once, which become holders.
func (r *release) runWithGPUs(t *testing.T, gpus int, names ...string) {
	var manifests []byte
	for _, name := range names {
		manifests = fmt.Appendf(manifests, podWithGPUs, name, cluster.BusyboxImage, gpus)
	}
	must(t, r.cluster.Apply(t.Context(), manifests))

	for _, name := range names {
		r.holders[name] = r.awaitPod(t, name)
	}
}
