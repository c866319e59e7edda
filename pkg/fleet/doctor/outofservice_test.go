package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestDoctorRemindsOfAGPUOutOfService(t *testing.T) {
	s := newAPIServer(t)
	s.objects["nodes"][0].(*corev1.Node).Annotations = map[string]string{"apportion.dev/out-of-service": "GPU-4f3a1b2c-0000-0000-0000-000000000000"}
	for pod, device := range map[string]string{"stays": "gpu-4f3a1b2c-mig-1g-10gb-0", "other": "gpu-11111111"} {
		claim := &resourceapi.ResourceClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "team", Name: pod}}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: "gpu.apportion.dev", Pool: "a", Device: device}}
		s.add("resourceclaims", claim)
	}

	result := s.check("")
	if text := strings.Join(result.NodeWarnings["a"], "\n"); !strings.Contains(text, "still used by team/stays. To end that") || !result.Report().Ready {
		t.Errorf("ready is %t, and the warnings are %q", result.Report().Ready, text)
	}
}
