package admission

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"apportion.dev/apportion/pkg/protocol/memoryquota"
)

// withBorrowingTeam gives the team 10Gi of its own in the quota "gpus", and 10Gi to borrow.
func withBorrowingTeam(t *testing.T, test func(team)) {
	const quota = `{metadata: {namespace: team, name: %s}, spec: {hard: {limits.apportion.dev/gpu-memory: 10Gi},
  scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: %s, values: [borrowed]}]}}}`
	withTeam(t, func(r team) {
		_, err := r.api.CoreV1().ResourceQuotas("team").Update(r.Context(), fromYAML[corev1.ResourceQuota](r.T, quota, "gpus", "NotIn"), metav1.UpdateOptions{})
		r.must(err)
		r.must(r.api.Tracker().Add(fromYAML[corev1.ResourceQuota](r.T, quota, "borrowed", "In")))
		test(r)
	})
}

// addPodOfClass adds a pod that waits for a claim, or else one that runs on a node and has it.
func (r team) addPodOfClass(name, class, node string, size int) {
	r.must(r.api.Tracker().Add(fromYAML[corev1.Pod](r.T, `{metadata: {namespace: team, name: %s, uid: %[1]s},
  spec: {priorityClassName: %q, nodeName: %q, resourceClaims: [{name: gpu, resourceClaimTemplateName: '%d'}]}}`, name, class, node, size)))
	if node != "" {
		r.hold(name, size)
	}
}

// wantUses compares the use of the guarantee, and then that of the quota for borrowing.
func (r team) wantUses(want string) {
	r.Helper()
	r.wokenIn(soon)

	var uses []string
	for _, name := range []string{"gpus", "borrowed"} {
		quota, err := r.api.CoreV1().ResourceQuotas("team").Get(r.Context(), name, metav1.GetOptions{})
		r.must(err)
		uses = append(uses, new(quota.Status.Used[memoryquota.Key]).String())
	}
	if got := strings.Join(uses, " "); got != want {
		r.Errorf("the uses are %s, want %s", got, want)
	}
}

// wantReview compares a claim's refusal, and the requests for pods that it causes.
func (r team) wantReview(claim *resourceapi.ResourceClaim, refusal string, podRequests ...string) {
	r.Helper()
	r.api.ClearActions()
	got := r.review(r.Context(), claim)
	if got.Allowed != (refusal == "") || (!got.Allowed && !strings.Contains(got.Result.Message, refusal)) {
		r.Errorf("%s: the answer is %v, want %q", claim.Name, got, refusal)
	}

	var verbs []string
	for _, action := range r.api.Actions() {
		if action.GetResource().Resource == "pods" {
			verbs = append(verbs, action.GetVerb())
		}
	}
	if !slices.Equal(verbs, podRequests) {
		r.Errorf("%s: the requests for pods are %q, want %q", claim.Name, verbs, podRequests)
	}
}

func TestATeamsBorrowersDoNotBlockItsGuarantee(t *testing.T) {
	withBorrowingTeam(t, func(r team) {
		r.addPodOfClass("borrower", "borrowed", "a", 10)
		r.addPodOfClass("next-borrower", "borrowed", "", 4)
		r.addPodOfClass("server", "high", "", 6)
		r.addPodOfClass("without-class", "", "", 6)
		r.startWatching()
		r.wantWoken(soon, "server")

		r.wantReview(claimOf(r.T, "next-borrower", 4), "exceeded quota: borrowed")
		if actions := r.api.Actions(); len(actions) > 0 {
			r.Errorf("a retry was not refused from the last count: %v", actions)
		}
		r.wantReview(claimOf(r.T, "server", 6), "")
		r.hold("server", 6)
		r.wantReview(claimOf(r.T, "without-class", 6), "exceeded quota: gpus")
		r.wantUses("6Gi 10Gi")

		r.end("borrower")
		r.wantWoken(soon, "next-borrower")
	})
}

func TestAPodThatNoCacheHasIsReadOnce(t *testing.T) {
	withBorrowingTeam(t, func(r team) {
		r.addPodOfClass("server", "high", "a", 10)
		r.addPodOfClass("borrower", "borrowed", "", 4)

		// Nothing is watched, so the caches are empty.
		r.wantReview(claimOf(r.T, "borrower", 4), "", "get", "get")
		r.wantReview(claimOf(r.T, "borrower", 4), "")
		r.wantReview(claimOf(r.T, "no-such-pod", 4), "exceeded quota: gpus", "get")
		r.wantReview(claimOf(r.T, "no-such-pod", 4), "exceeded quota: gpus")

		r.api.PrependReactor("get", "pods", func(clienttesting.Action) (bool, runtime.Object, error) { return true, nil, errors.New("unreachable") })
		r.wantReview(claimOf(r.T, "unread", 4), "could not be checked", "get")
	})
}

func TestAThousandPodsCauseNoRequestForPods(t *testing.T) {
	withBorrowingTeam(t, func(r team) {
		for i := range 1000 {
			r.addPodOfClass(fmt.Sprint("batch-", i), "borrowed", "a", 0)
		}
		r.addPodOfClass("server", "high", "", 6)
		r.startWatching()
		r.wantReview(claimOf(r.T, "server", 6), "")
	})
}

func TestAForgedOwnerHidesNoPod(t *testing.T) {
	withBorrowingTeam(t, func(r team) {
		r.addPodOfClass("borrower", "borrowed", "", 0)
		r.addPodOfClass("server", "high", "", 0)
		for _, name := range []string{"borrower", "no-such-pod", "../../secrets"} {
			forged := claimOf(r.T, "server", 0)
			forged.OwnerReferences[0].Name = name
			if got := r.review(r.Context(), forged); !got.Allowed {
				r.Errorf("with the owner %s, the answer is %v", name, got)
			}
		}

		joined := claimOf(r.T, "borrower", 4)
		joined.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: "server", UID: "server"}}
		r.must(r.api.Tracker().Add(joined))
		r.startWatching()
		r.wantUses("4Gi 4Gi")
	})
}

func TestADeletedBorrowersClaimStaysOutOfTheGuarantee(t *testing.T) {
	withBorrowingTeam(t, func(r team) {
		r.addPodOfClass("borrower", "borrowed", "a", 10)
		r.addPodOfClass("server", "high", "", 10)
		r.startWatching()
		r.wantUses("0 10Gi")

		r.must(r.api.CoreV1().Pods("team").Delete(r.Context(), "borrower", metav1.DeleteOptions{}))
		synctest.Wait()
		r.wantReview(claimOf(r.T, "server", 10), "")
	})
}
