package lifecycle

import (
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
)

// The specs of 0.11.0 asked NVIDIA's runtime for a GPU named "void".
func TestUnderNVIDIAsOlderRuntime(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	const faulty = "d702ba0"
	r := newReleaseWith(t, nil, cluster.NodeSpec{Name: nodeA}, cluster.NodeSpec{Name: nodeB, DefaultTimers: true})
	admin := shell.Rig{T: t, Cluster: r.cluster, Client: r.client, Patience: 2 * cluster.Patience}
	must(t, r.cluster.Node(nodeB).UseNVIDIARuntime(t.Context()))
	r.loadPrevious(t, faulty)
	r.deploy(t, faulty)
	r.holdEachKind(t, nil)

	admin.Await("nodes have NVIDIA's container runtime", "apportion preflight")
	if report, _ := admin.Try("apportion check " + nodeB); !strings.Contains(report, "--device=void") || strings.Contains(report, "--timeout") {
		t.Errorf("the check of the faulty release says:\n%s", report)
	}

	steps, err := page.Read("../../../README.md")
	must(t, err)
	pod := steps[slices.IndexFunc(steps, func(s page.Step) bool { return s.File == "share.yaml" })].Text
	admin.Apply("%s  nodeSelector: {kubernetes.io/hostname: %s}", strings.Replace(pod, "ubuntu:24.04", cluster.BusyboxImage, 1), nodeB)
	admin.Await("runtime refused container main: .*--device=void", "apportion explain model")

	r.deploy(t, current)
	admin.Await("^GPU 0: .*\n$", "kubectl exec model -- nvidia-smi -L")
	admin.Await("ClaimRepaired", "kubectl events")
	r.holdersKeptRunning(t)
	t.Log(admin.Do("apportion check " + nodeB))
}
