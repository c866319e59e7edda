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
		maxShares int
		advised   bool
	}{
		"free across nodes":       {nodes: []string{"whole free", "4Gi free"}, advised: true},
		"free across equal nodes": {nodes: []string{"whole free", "whole free"}, advised: true},
		"no share is left":        {nodes: []string{"4Gi+4Gi free", "4Gi+4Gi free"}, maxShares: 2, advised: true},
		"too few are free":        {nodes: []string{"whole free", "whole whole"}},
		"no node is large enough": {nodes: []string{"free", "free", "whole"}},
	} {
		c := newCluster(t)
		c.policy.Sharing.MaxShares = test.maxShares
		for i, gpus := range test.nodes {
			c.node(fmt.Sprint("n", i), l4, gpus)
		}
		c.node("tainted", l4, "free free").Spec.Taints = noSchedule("other", "")
		c.asks(whole(2))

		help := strings.Join(textsOf(c.explain(why.Options{}).Text().Help), "\n")
		if strings.Contains(help, "fillOrder.enabled") != test.advised || strings.Contains(help, "2 GPUs are free") != test.advised {
			t.Errorf("%s: %s", name, help)
		}
	}
}

func TestNumbersThatAreTooCloseAreNamed(t *testing.T) {
	for numbers, want := range map[string]string{
		"12 12":              "n0 and n1 have the equal or nearby numbers 12 and 12 in the fill order, so pods fill both at once. To prevent this, an administrator can set numbers far apart: `kubectl label --overwrite node n1 apportion.dev/fill-order=0`.",
		"15 2 0":             "numbers 0 and 2 in the fill order, so pods fill both at once. To prevent this, an administrator can set numbers far apart: `kubectl label --overwrite node n1 apportion.dev/fill-order=7`.",
		"0 15":               "",
		"0 3 3 6 9 12 15 15": "",
	} {
		c := newCluster(t)
		for i, number := range strings.Fields(numbers) {
			c.node(fmt.Sprint("n", i), l4, "whole free").Labels["apportion.dev/fill-order"] = number
		}
		c.asks(whole(2))

		help := strings.Join(textsOf(c.explain(why.Options{}).Text().Help), "\n")
		if !strings.Contains(help, want) || strings.Contains(help, "GPUs are free") != (want != "") || strings.Contains(help, "fillOrder.enabled") {
			t.Errorf("with the numbers %s: %s", numbers, help)
		}
	}
}

func TestANodeThatIsTooSmallIsNotRenumbered(t *testing.T) {
	for gpus, want := range map[string]string{"whole free": "a and b have", "whole whole free": "other and a have"} {
		c := newCluster(t)
		c.node("other", l4, gpus).Labels["apportion.dev/fill-order"] = "3"
		c.node("a", h100, "whole free free").Labels["apportion.dev/fill-order"] = "4"
		c.node("b", h100, "whole free free").Labels["apportion.dev/fill-order"] = "5"
		c.asks(whole(3))

		if help := strings.Join(textsOf(c.explain(why.Options{}).Text().Help), "\n"); !strings.Contains(help, want) {
			t.Errorf("beside a node with the GPUs %q: %s", gpus, help)
		}
	}
}
