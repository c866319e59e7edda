package chart

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheFillOrderIsRefusedWithTheWayOut(t *testing.T) {
	for _, test := range []struct{ pods, beside, version, refusal string }{
		{"all", "packing: {enabled: true}", "", "turn one of them off"},
		{"none", "requests: {counts: all, spread: true}", "", "requests.spread"},
		{"none", "nodeLabels: {enabled: false}", "", "set nodeLabels.enabled=true"},
		{"gpu", "", "v1.35.9", "fillOrder.pods=none"},
		{"some", "", "", "/fillOrder/pods"},
		{"none", "", "v1.34.4", ""},
		{"all", "webhook: {enabled: false}", "v1.36.0-eks-1", ""},
	} {
		r := release
		r.KubeVersion = test.version
		manifests, err := Render(chartDir, r, loadValues(t, fmt.Sprintf("fillOrder: {enabled: true, pods: %s}\n%s", test.pods, test.beside)))
		if (err != nil) != (test.refusal != "") || !strings.Contains(fmt.Sprint(err), test.refusal) {
			t.Errorf("%+v: %v", test, err)
		}
		if err == nil && strings.Contains(string(manifests), "kind: MutatingAdmissionPolicy") == (test.pods == "none") {
			t.Errorf("%+v: only pods: none must lack the policy", test)
		}
	}
}
