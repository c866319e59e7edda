package lifecycle

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/workload"
)

// 0.12.0 keeps the claim's own record for a missing GPU, and later releases keep a leftover.
func TestUpgradeAndRollbackWhileAGPUIsMissing(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	const previous = "983f799"
	r := newReleaseWith(t, nil, cluster.NodeSpec{Name: nodeA, FakeGPUs: "h100-sxm5-80gb:8"}, cluster.NodeSpec{Name: nodeB, FakeGPUs: "h100-sxm5-80gb:4"})
	r.loadPrevious(t, previous)
	old := r.deploy(t, previous)
	node := r.cluster.Node(nodeA)
	machine, _, err := workload.Machine(node)
	must(t, err)
	summary, err := machine.Summary()
	must(t, err)
	missing := summary.GPUs[7]

	r.holdEachKind(t, nil)
	request := fmt.Sprintf(`mig.apportion.dev, selectors: [{cel: {expression: 'device.attributes["resource.kubernetes.io"].pciBusID == %q'}}]`, missing.PCIBusID)
	for _, name := range []string{"ends-before", "ends-after"} {
		must(t, r.cluster.Apply(t.Context(), fmt.Appendf(nil, podWithDevice, name, request, cluster.BusyboxImage, "")))
		r.awaitPod(t, name)
	}
	awaitKept := func(pattern string, want int) {
		t.Helper()
		eventually(t, fmt.Sprintf("%d records match %s", want, pattern), func(context.Context) (bool, error) {
			records, err := filepath.Glob(node.BackingPath(cluster.ClaimsDir + "/" + pattern))
			return err == nil && len(records) == want, fmt.Errorf("these do: %q (%w)", records, err)
		})
	}

	must(t, machine.LeaveOutGPU(missing.UUID))
	r.awaitOutput(t, "GPUUnhealthy", "get", "gpunode", nodeA, "--output=jsonpath={.status.blockedBy}")
	r.stop(t, "ends-before")
	awaitKept("*.preparing.json", 1)

	r.deploy(t, current)
	r.stop(t, "ends-after")
	awaitKept("*.leftover-*", 2)
	r.holdersKeptRunning(t)

	r.rollback(t, old, previous)
	awaitKept("*.leftover-*", 2)
	must(t, machine.RestoreGPU(missing.UUID))
	awaitKept("*.preparing.json", 0)
	if summary, err = machine.Summary(); err != nil || len(summary.GPUs[7].MIG) > 0 {
		t.Errorf("the GPU still has the partitions %v (%v)", summary.GPUs[7].MIG, err)
	}
	r.serves(t, nodeA)
	r.holdersKeptRunning(t)
}
