package rollout

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestAFailedCleanupDoesNotBreakTheWholeNode(t *testing.T) {
	for reason, want := range map[fleet.Reason]bool{fleet.CleanupFailed: true, "AReasonOfALaterRelease": false} {
		var n Node
		for _, stage := range []string{fleet.StageDriver, fleet.StagePlugin, fleet.StageSlices} {
			n.Status.Conditions = append(n.Status.Conditions, metav1.Condition{Type: stage, Status: metav1.ConditionTrue})
		}
		n.Status.Conditions = append(n.Status.Conditions, metav1.Condition{Type: fleet.StageProbe, Status: metav1.ConditionFalse, Reason: string(reason)})

		if got := n.works(); got != want {
			t.Errorf("with %s, the node works: %t", reason, got)
		}
	}
}
