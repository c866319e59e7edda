package requests

import (
	"testing"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/internal/page"
	"apportion.dev/apportion/e2e/internal/shell"
)

func TestTheGuideToLargeClustersKeepsSharingInOnePool(t *testing.T) {
	r := shell.Start(t, "pool", cluster.NodeSpec{Name: "a", FakeGPUs: "h100-sxm5-80gb:2"}, cluster.NodeSpec{Name: "b", FakeGPUs: "h100-sxm5-80gb:2"})
	examples, err := page.Read("../../../docs/guides/large-clusters.md")
	r.Must(err)
	r.Do("kubectl label node a pool=shared")
	r.Install(examples[1].Text)

	if first, second := run(r, "first", spec("a", share)), run(r, "second", spec("a", share)); first != second {
		r.Errorf("the shares are on %s and %s, want one GPU", first, second)
	}
	run(r, "whole", spec("b", "nvidia.com/gpu: 1"))
	run(r, "partition", spec("b", "apportion.dev/partition-memory: 20Gi"))

	// kube-scheduler's time grows with the allocations that have the ID of a share.
	r.Await(`^a a$`, "kubectl get resourceclaims -o jsonpath={..results[?(@.shareID)].pool}")
}
