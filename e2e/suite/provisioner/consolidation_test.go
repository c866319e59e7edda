package provisioner

import (
	"context"
	"fmt"
	"testing"
	"time"

	"apportion.dev/apportion/e2e/cluster"
	"apportion.dev/apportion/e2e/kwok"
)

// shrink runs 16 shares, of which four fit on an L4, and then scales them down to 4.
func shrink(r kwok.Rig, s kwok.Space) {
	replicate(s, s.Pod("", "quarter"), 16)
	s.UntilPods(16)
	s.WantNodes(spot, spot, spot, spot)

	r.Kubectl("", "scale", "-n", s.Name, "replicaset/serve", "--replicas=4")
}

// consolidation has the guide's settings, with shorter waits.
func consolidation(r kwok.Rig) {
	s := r.NewSpace("thin")
	r.Kubectl("", "patch", "nodepool/thin", "--type=merge", "-p", `spec: {disruption: {consolidateAfter: 30s}}`)
	r.StartProvisioner(kwok.Direct, "--consolidate", "--consolidate-after=1s")
	shrink(r, s)
	defer r.Kubectl("", "delete", "-n", s.Name, "replicaset/serve")

	onOneCheapNode := func() string {
		r.Until("one node is left", func() (bool, any) {
			claims := s.NodeClaims("case=thin")
			return len(claims) == 1, len(claims)
		})
		s.UntilPods(4)
		s.WantNodes(spot)
		return r.Kubectl("", "get", "pods", "-n", s.Name, "-o=name")
	}
	before := onOneCheapNode()

	// The large node has room for the shares while its job runs, and afterwards.
	s.Create(s.Pod("job", "three"))
	s.UntilPods(5)
	s.WantNodes(four, spot)
	r.Kubectl("", "delete", "-n", s.Name, "pod/job")
	if after := onOneCheapNode(); after != before {
		r.Errorf("pods were evicted: they were %s and are %s", before, after)
	}
}

func TestConsolidationWithDefaultTimers(t *testing.T) {
	if testing.Short() {
		t.Skip("waits until nodes are 15 minutes old; make e2e-long runs it")
	}
	r := kwok.New(t)
	s := r.NewSpace("guide")
	r.Kubectl("", "patch", "nodepool/guide", "--type=merge", "-p", `spec: {disruption: {consolidateAfter: 5m, budgets: null}}`)
	r.StartProvisioner(kwok.Direct, "--consolidate")
	shrink(r, s)

	r.Must(cluster.Within(t.Context(), 25*time.Minute, "one node is left", func(context.Context) (bool, error) {
		left := len(s.NodeClaims("case=guide"))
		return left == 1, fmt.Errorf("%d are left", left)
	}))
	s.UntilPods(4)
	s.WantNodes(spot)
}
