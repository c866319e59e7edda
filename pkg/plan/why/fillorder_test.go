package why_test

import (
	"fmt"
	"strings"
	"testing"

	"apportion.dev/apportion/pkg/plan/why"
)

func TestTheFillOrderIsAdvisedOnlyWhereItWouldHaveHelped(t *testing.T) {
	for name, test := range map[string]struct {
		nodes     []string
		number    string
		maxShares int
		advised   bool
	}{
		"free across nodes":       {nodes: []string{"whole free", "4Gi free"}, advised: true},
		"free across equal nodes": {nodes: []string{"whole free", "whole free"}, advised: true},
		"no share is left":        {nodes: []string{"4Gi+4Gi free", "4Gi+4Gi free"}, maxShares: 2, advised: true},
		"too few are free":        {nodes: []string{"whole free", "whole whole"}},
		"no node is large enough": {nodes: []string{"free", "free", "whole"}},
		"it is on already":        {nodes: []string{"whole free", "whole free"}, number: "0"},
	} {
		c := newCluster(t)
		c.policy.Sharing.MaxShares = test.maxShares
		for i, gpus := range test.nodes {
			c.node(fmt.Sprint("n", i), l4, gpus).Labels["apportion.dev/fill-order"] = test.number
		}
		c.node("tainted", l4, "free free").Spec.Taints = noSchedule("other", "")
		c.asks(whole(2))

		help := strings.Join(textsOf(c.explain(why.Options{}).Text().Help), "\n")
		if strings.Contains(help, "fillOrder.enabled") != test.advised || strings.Contains(help, "2 GPUs are free") != test.advised {
			t.Errorf("%s: %s", name, help)
		}
	}
}
