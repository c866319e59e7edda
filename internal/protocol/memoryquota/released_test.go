package memoryquota

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/internal/testing/samples"
)

// The quota of 40Gi has admitted a new claim of 10Gi and an allocation of 20Gi, and has refused 24Gi.
func TestAReleasedQuotaLoadsWhole(t *testing.T) {
	sample := samples.Read(t, "9fb8d10/quota.json")
	claims := []*resourceapi.ResourceClaim{at("7", fromLimit(t, "stored", "gpu-memory: 20Gi"))}

	quota, err := Open(installation(t), decode[corev1.ResourceQuota](t, string(sample)), claims, noon).Quota()
	if err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, quota)
}
