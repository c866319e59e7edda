package doctor

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestDoctorRemindsOfAGPUOutOfService(t *testing.T) {
	s := newAPIServer(t)
	s.objects["nodes"][0].(*corev1.Node).Annotations = map[string]string{"apportion.dev/out-of-service": "0000:1b:00.0,3,0000:c3:00.0"}
	// The GPU at the last address is missing, so it has no device.
	status := &s.objects["gpunodes"][0].(*fleet.GPUNode).Status
	status.Conditions = append(status.Conditions, fleet.InOrder.Condition("OutOfService", "True", "0000:1b:00.0,0000:c3:00.0"))
	s.add("resourceslices", &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "gpu.apportion.dev", NodeName: new("a"), Devices: []resourceapi.Device{
		{Name: "gpu-4f3a1b2c", Taints: []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/out-of-service"}}}, {Name: "gpu-11111111"},
	}}})
	for pod, device := range map[string]string{"stays": "gpu-4f3a1b2c-mig-1g-10gb-0", "other": "gpu-11111111"} {
		claim := &resourceapi.ResourceClaim{Namespace: "team", Name: pod}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: pod}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: "gpu.apportion.dev", Pool: "a", Device: device}}
		s.add("resourceclaims", claim)
	}

	result := s.check("")
	if text := strings.Join(result.NodeWarnings["a"], "\n"); !strings.Contains(text, "Out of service: 0000:1b:00.0, 0000:c3:00.0, still used by team/stays. To end that") || !result.Report().Ready {
		t.Errorf("ready is %t, and the warnings are %q", result.Report().Ready, text)
	}
	if warnings := result.NodeWarnings["a"]; len(warnings) != 2 || !strings.Contains(strings.Join(warnings, ""), `The entry "3" of`) {
		t.Errorf("only the index should be said to have no effect: %q", warnings)
	}
}
