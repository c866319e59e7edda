package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	fleet "apportion.dev/apportion/api/fleet/v1alpha1"
)

func TestDoctorNamesThePodsOnABrokenGPU(t *testing.T) {
	s := newAPIServer(t)
	s.objects["gpunodes"][0].(*fleet.GPUNode).Status.HealthyGPUs = 7
	slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "gpu.apportion.dev", NodeName: new("a")}}
	for state, device := range map[string]string{"lost": "gpu-11111111", "degraded": "gpu-22222222"} {
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{Name: device, Taints: []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health", Value: state}}})
		claim := &resourceapi.ResourceClaim{Namespace: "team", Name: state}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: state}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: "gpu.apportion.dev", Pool: "a", Device: device}}
		s.add("resourceclaims", claim)
	}
	s.add("resourceslices", slice)

	if got := s.check("").NodeWarnings["a"]; !slices.Equal(got, []string{"These pods hold the broken GPU gpu-11111111, or a part of it: team/lost"}) {
		t.Errorf("the warnings are %q", got)
	}

	// When many nodes fail at once, the answer is the same, and takes no request for each of them.
	forOne := s.requests
	for i := range 200 {
		name := fmt.Sprint("failed-", i)
		s.add("gpunodes", &fleet.GPUNode{Name: name})
		s.add("nodes", &corev1.Node{Name: name})
	}
	if got := s.check("").NodeWarnings["a"]; len(got) != 1 || !strings.HasSuffix(got[0], "team/lost") || s.requests > forOne {
		t.Errorf("the warnings are %q, after %d requests in place of %d", got, s.requests, forOne)
	}
}

func TestDoctorNamesOnlyThePodsOfABrokenPartition(t *testing.T) {
	s := newAPIServer(t)
	slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "gpu.apportion.dev", NodeName: new("a")}}
	for _, name := range []string{"gpu-11111111-mig-1g-10gb-0", "gpu-11111111-mig-3g-40gb-4"} {
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{Name: name})
		claim := &resourceapi.ResourceClaim{Namespace: "team", Name: name}
		claim.Status.ReservedFor = []resourceapi.ResourceClaimConsumerReference{{Resource: "pods", Name: name[len(name)-1:]}}
		claim.Status.Allocation = &resourceapi.AllocationResult{}
		claim.Status.Allocation.Devices.Results = []resourceapi.DeviceRequestAllocationResult{{Driver: "gpu.apportion.dev", Pool: "a", Device: name}}
		s.add("resourceclaims", claim)
	}
	slice.Spec.Devices[0].Taints = []resourceapi.DeviceTaint{{Key: "gpu.apportion.dev/health", Value: "reset"}}
	s.add("resourceslices", slice)

	if got := s.check("").NodeWarnings["a"]; !slices.Equal(got, []string{"These pods hold a broken partition of the GPU gpu-11111111: team/0"}) {
		t.Errorf("the warnings are %q", got)
	}
}
