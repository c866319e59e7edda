package memoryquota

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	owned    = "NotIn, values: [borrowed]"
	borrowed = "In, values: [borrowed]"
)

// podClasses are those of the pods that exist. The pod "gone" does not.
var podClasses = PriorityClasses{"borrower": "borrowed", "other-borrower": "borrowed", "server": "high", "plain": ""}

// scopedQuota has 20Gi, and no scope if the expression is empty.
func scopedQuota(t *testing.T, expression string) *corev1.ResourceQuota {
	quota := quotaOf(t, "20Gi", "")
	if expression != "" {
		quota.Spec.ScopeSelector = decode[corev1.ScopeSelector](t, "matchExpressions: [{scopeName: PriorityClass, operator: "+expression+"}]")
	}
	return quota
}

// claimOfPods requests 15Gi, and has them if pods reserve it.
func claimOfPods(t *testing.T, uid, owner types.UID, reservedFor ...types.UID) *resourceapi.ResourceClaim {
	claim := at("1", fromLimit(t, uid, "gpu-memory: 15Gi"))
	if owner != "" {
		claim.OwnerReferences = []metav1.OwnerReference{{Kind: "Pod", Name: string(owner), UID: owner, Controller: new(true)}}
	}
	for _, pod := range reservedFor {
		claim = allocated(claim, "15Gi")
		claim.Status.ReservedFor = append(claim.Status.ReservedFor, resourceapi.ResourceClaimConsumerReference{Resource: "pods", Name: string(pod), UID: pod})
	}
	return claim
}

func TestInWhichScopesAClaimCounts(t *testing.T) {
	for name, test := range map[string]struct {
		owner       types.UID
		reservedFor []types.UID
		// want is the use of the guarantee, and then of the quota for borrowing.
		want string
	}{
		"a borrower's new claim":          {owner: "borrower", want: "0 15Gi"},
		"a borrower's allocated claim":    {owner: "borrower", reservedFor: []types.UID{"borrower"}, want: "0 15Gi"},
		"a pod with another class":        {owner: "server", want: "15Gi 0"},
		"a pod without a class":           {owner: "plain", want: "15Gi 0"},
		"a server joins a borrower":       {owner: "borrower", reservedFor: []types.UID{"borrower", "server"}, want: "15Gi 15Gi"},
		"a borrower joins a borrower":     {owner: "borrower", reservedFor: []types.UID{"borrower", "other-borrower"}, want: "0 15Gi"},
		"the pod that joined is gone":     {owner: "borrower", reservedFor: []types.UID{"borrower", "gone"}, want: "0 15Gi"},
		"a handwritten claim":             {want: "15Gi 0"},
		"a borrower's handwritten claim":  {reservedFor: []types.UID{"borrower"}, want: "15Gi 15Gi"},
		"an owner that has never existed": {owner: "gone", want: "15Gi 0"},
	} {
		claims := []*resourceapi.ResourceClaim{claimOfPods(t, "claim", test.owner, test.reservedFor...)}
		var uses []string
		for _, scope := range []string{owned, borrowed} {
			quota, err := Open(installation(t), scopedQuota(t, scope), claims, podClasses, noon).Quota()
			if err != nil {
				t.Fatal(err)
			}
			uses = append(uses, new(quota.Status.Used[Key]).String())
		}

		if got := strings.Join(uses, " "); got != test.want {
			t.Errorf("%s: the uses are %s, want %s", name, got, test.want)
		}
	}
}

func TestOnlyTheQuotasThatCoverAClaimRefuseIt(t *testing.T) {
	full := claimOfPods(t, "full", "server", "server")
	waiting := claimOfPods(t, "waiting", "borrower")
	for name, test := range map[string]struct {
		claim   *resourceapi.ResourceClaim
		refused bool
	}{
		"a pod above the guarantee":                {claimOfPods(t, "new", "plain"), true},
		"a borrower's allocation":                  {claimOfPods(t, "waiting", "borrower", "borrower"), false},
		"a borrower's claim, allocated for a pod":  {claimOfPods(t, "waiting", "borrower", "plain"), true},
		"a second borrower, beside a waiting one":  {claimOfPods(t, "new", "other-borrower"), true},
		"the server's own claim, allocated afresh": {full, false},
	} {
		var accounts []*Account
		for _, scope := range []string{owned, borrowed} {
			accounts = append(accounts, Open(installation(t), scopedQuota(t, scope), []*resourceapi.ResourceClaim{full, waiting}, podClasses, noon))
		}

		if err := Admit(accounts, test.claim, podClasses, false); (err != nil) != test.refused {
			t.Errorf("%s: the answer is %v", name, err)
		}
	}
}

// The claim is outside the scope as it is stored, so only the ledger knows of its allocation.
func TestAnAllocationThatEntersAScopeCountsBeforeItIsStored(t *testing.T) {
	stored := []*resourceapi.ResourceClaim{claimOfPods(t, "first", "borrower"), claimOfPods(t, "second", "other-borrower")}
	// Against an allocation, a claim that waits does not count.
	stored = append(stored, claimOfPods(t, "waiting", "plain"))
	quota := scopedQuota(t, owned)

	for i, claim := range []*resourceapi.ResourceClaim{claimOfPods(t, "first", "borrower", "server"), claimOfPods(t, "second", "other-borrower", "plain")} {
		account := Open(installation(t), quota, stored, podClasses, noon)
		if err := Admit([]*Account{account}, claim, podClasses, false); (err != nil) != (i == 1) {
			t.Errorf("the answer for %s is %v", claim.UID, err)
		}

		var err error
		quota, err = account.Quota()
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhichQuotasCoverEveryPod(t *testing.T) {
	for _, test := range []struct {
		scopes []string
		want   bool
	}{
		{nil, false},
		{[]string{""}, true},
		{[]string{owned, borrowed}, true},
		{[]string{borrowed, ""}, true},
		{[]string{borrowed}, false},
		{[]string{owned}, false},
		{[]string{borrowed, "In, values: [high]"}, false},
		{[]string{"NotIn, values: [borrowed, test]", borrowed}, false},
		{[]string{"NotIn, values: [borrowed, test]", borrowed, "In, values: [test]"}, true},
		{[]string{owned, "NotIn, values: [high]"}, true},
		{[]string{owned, "Exists"}, false},
	} {
		var quotas []corev1.ResourceQuota
		for _, scope := range test.scopes {
			quotas = append(quotas, *scopedQuota(t, scope))
		}
		onCPUs := decode[corev1.ResourceQuota](t, "spec: {hard: {cpu: 1}}")

		if got := CoverEveryPod(slices.Insert(quotas, 0, *onCPUs)); got != test.want {
			t.Errorf("%q: got %t", test.scopes, got)
		}
	}
}
