package provisioner

import (
	"encoding/json"
	"strings"
	"testing"

	"apportion.dev/apportion/e2e/kwok"
)

func TestNoNodeClaimGetsAFillOrder(t *testing.T) {
	r := kwok.NewWith(t, kwok.Options{FillOrder: true})
	r.StartProvisioner(kwok.Direct)
	r.Until("the policy changes pods", func() (bool, any) {
		pod := r.Kubectl("", "run", "p", "--image=none", "--dry-run=server", "--output=yaml")
		return strings.Contains(pod, "fill-order"), pod
	})

	ours := r.NewSpace("ours")
	ours.Create(ours.Pod("gpu", "one"))
	karpenters := r.NewSpace("karpenters")
	r.Kubectl("", "patch", "nodepool/karpenters", "--type=merge", "-p", "spec: {limits: null, template: {spec: {taints: null}}}")
	karpenters.Create(karpenters.Pod("plain", ""))
	ours.UntilPods(1)
	karpenters.UntilPods(1)

	claims := r.NodeClaims("")
	text, err := json.Marshal(claims)
	r.Must(err)
	if len(claims) != 2 || strings.Contains(string(text), "fill-order") {
		t.Errorf("want two NodeClaims without the label, got %s", text)
	}
}
