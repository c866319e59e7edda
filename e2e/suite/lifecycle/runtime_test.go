package lifecycle

import (
	"slices"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestUnderNVIDIAsOlderRuntime(t *testing.T) {
	if testing.Short() {
		t.Skip("make e2e-long runs it")
	}
	r := newReleaseWith(t, nil, cluster.NodeSpec{Name: nodeA}, cluster.NodeSpec{Name: nodeB, DefaultTimers: true})
	admin := shell.Rig{T: t, Cluster: r.cluster, Client: r.client, Patience: 2 * cluster.Patience}
	must(t, r.cluster.Node(nodeB).UseNVIDIARuntime(t.Context()))
	r.deploy(t, current)

	admin.Await("nodes have NVIDIA's container runtime", "apportion preflight")

	steps, err := page.Read("../../../README.md")
	must(t, err)
	pod := steps[slices.IndexFunc(steps, func(s page.Step) bool { return s.File == "share.yaml" })].Text
	admin.Apply("%s  nodeSelector: {kubernetes.io/hostname: %s}", strings.Replace(pod, "ubuntu:24.04", cluster.BusyboxImage, 1), nodeB)
	admin.Await("^GPU 0: .*\n$", "kubectl exec model -- nvidia-smi -L")
	t.Log(admin.Do("apportion check " + nodeB))
}
