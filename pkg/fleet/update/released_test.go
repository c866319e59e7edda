package update

import (
	"encoding/json"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

// The sample is a DaemonSet whose update waits for MPS pods, after an edit of the GPUFleet's image.
func TestAReleasedHoldForMPSPodsIsContinued(t *testing.T) {
	var released appsv1.DaemonSet
	w := newWorld(t)
	w.is(json.Unmarshal(samples.Read(t, "c57d7602/held-daemonset.json"), &released), "<nil>")

	w.live = []appsv1.DaemonSet{*released.DeepCopy()}
	w.chart = "released"
	w.holders = mpsOnB
	w.spec.Image = "new"
	w.step(heldForMPS)

	for _, key := range []string{"apportion.dev/origin", "apportion.dev/update"} {
		samples.Whole(t, []byte(released.Annotations[key]), json.RawMessage(w.set("plugin").Annotations[key]))
	}
}
