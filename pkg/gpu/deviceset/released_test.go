package deviceset

import (
	"encoding/json"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
	"apportion.dev/apportion/pkg/testing/samples"
)

// The sample is one device of a ResourceSlice: an H100 that could not be cleaned up after a claim.
func TestTheReleasedTaintOfAFailedCleanupIsRecognized(t *testing.T) {
	sample := samples.Read(t, "2a0c06d/cleanup-failed-device.json")
	var device resourceapi.Device
	if err := json.Unmarshal(sample, &device); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, device)

	if got := NotReadyReason("gpu.apportion.dev", device.Taints[0]); got != fleet.CleanupFailed {
		t.Errorf("got the reason %q, want %q", got, fleet.CleanupFailed)
	}
}
