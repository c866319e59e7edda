package memoryquota

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

// The quota of 40Gi has admitted a new claim of 10Gi and an allocation of 20Gi, and has refused 24Gi.
func TestAReleasedQuotaLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "9fb8d10/quota.json")
	claims := []*resourceapi.ResourceClaim{at("7", fromLimit(t, "stored", "gpu-memory: 20Gi"))}

	quota, err := Open(installation(t), decode[corev1.ResourceQuota](t, string(sample)), claims, nil, noon).Quota()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, quota)
}

// The quota is for the class "borrowed". It counts a borrower's 15Gi, and has admitted a new claim of 4Gi.
func TestAReleasedQuotaWithAScopeLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "7d9ce34c/scoped-quota.json")
	claims := []*resourceapi.ResourceClaim{claimOfPods(t, "borrowed", "borrower", "borrower"), claimOfPods(t, "owned", "server", "server")}

	quota, err := Open(installation(t), decode[corev1.ResourceQuota](t, string(sample)), claims, podClasses, noon).Quota()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, quota)
}

// The pod was woken for the second time at noon.
func TestAPodThatAReleaseWokeKeepsItsTurnAndItsCount(t *testing.T) {
	pod := decode[corev1.Pod](t, string(samples.Read(t, "27d9588/woken-pod.json")))

	want := waiter{pod: pod, wakes: 2, turn: Turn - time.Second, pause: pauses[1] - time.Second}
	if got := waiterOf(pod, noon.Add(time.Second)); got != want {
		t.Errorf("it has %d wakes, a turn of %s and a pause of %s", got.wakes, got.turn, got.pause)
	}
}
