package admission

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Kubernetes stops counting a pod one grace period after its deletionTimestamp.
func TestAPodOnADeadNodeGivesUpItsQuota(t *testing.T) {
	for grace, counted := range map[int64]time.Duration{120: 2 * time.Minute, 0: 30 * time.Second} {
		withTeam(t, func(r team) {
			claim := claimOf(r.T, "dead", 10)
			claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "dead", UID: "dead"}}
			pod := fromYAML[corev1.Pod](r.T, "{metadata: {namespace: team, name: dead, uid: dead, deletionGracePeriodSeconds: %d}, spec: {nodeName: c}}", grace)
			pod.DeletionTimestamp = new(metav1.Now())
			r.must(r.api.Tracker().Add(claim))
			r.must(r.api.Tracker().Add(pod))
			r.addPod("replacement", 10, 0)
			r.startWatching()

			r.wantWoken(counted-time.Second, "")
			r.wantWoken(3*time.Second, "replacement")
			if got := r.review(r.Context(), claimOf(r.T, "replacement", 10)); !got.Allowed {
				r.Errorf("the replacement is refused: %v", got.Result)
			}
		})
	}
}
