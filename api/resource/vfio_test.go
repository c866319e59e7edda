package resource

import (
	"fmt"
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
)

func TestAClaimOverridesTheBackendOfItsClassOrIsRefused(t *testing.T) {
	config := func(source resourceapi.AllocationConfigSource, iommu string) resourceapi.DeviceAllocationConfiguration {
		c := resourceapi.DeviceAllocationConfiguration{Source: source,
			Opaque: &resourceapi.OpaqueDeviceConfiguration{Driver: "gpu.example.com"}}
		c.Opaque.Parameters.Raw = fmt.Appendf(nil, `{"apiVersion": "resource.nvidia.com/v1beta1", "kind": "VfioDeviceConfig", "iommu": {%s}}`, iommu)
		return c
	}
	for _, tc := range []struct{ iommu, policy, failure string }{
		{iommu: `"enableAPIDevice": true`, policy: "PreferIommuFD"},
		{iommu: `"backendPolicy": "LegacyOnly"`, policy: "LegacyOnly"},
		{iommu: `"backendPolicy": "Fast"`, failure: `"LegacyOnly", "PreferIommuFD"`},
		{iommu: `"bakend": "LegacyOnly"`, failure: "bakend"},
	} {
		got, err := BackendFor("gpu.example.com", []resourceapi.DeviceAllocationConfiguration{
			config(resourceapi.AllocationConfigSourceClass, `"backendPolicy": "PreferIommuFD"`), config(resourceapi.AllocationConfigSourceClaim, tc.iommu),
		}, resourceapi.DeviceRequestAllocationResult{Request: "gpu"})
		if string(got) != tc.policy || err != nil && !strings.Contains(err.Error(), tc.failure) {
			t.Errorf("%s: got %q and %v, want %q and %q", tc.iommu, got, err, tc.policy, tc.failure)
		}
	}
}
