package helmhook

import (
	"encoding/json"
	"testing"

	appsv1 "k8s.io/api/apps/v1"

	"apportion.dev/apportion/pkg/fleet/daemonsets"
	"apportion.dev/apportion/pkg/testing/samples"
)

func TestTheChecksumsOfAReleasedDaemonSetAreRead(t *testing.T) {
	sample := samples.Read(t, "7d9ce34c/plugin-daemonset.json")
	var live appsv1.DaemonSet
	must(t, json.Unmarshal(sample, &live))

	for _, checksum := range []string{podsChecksum, placementChecksum} {
		next := live.DeepCopy()
		target := Target{Templates: daemonsets.Templates{Plugin: next}}
		if !target.rendersAsBefore(&live, checksum) {
			t.Errorf("the same %s counts as a change", checksum)
		}

		next.Annotations[checksum] = "another"
		if target.rendersAsBefore(&live, checksum) {
			t.Errorf("another %s counts as no change", checksum)
		}
	}
}
