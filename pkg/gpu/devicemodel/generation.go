package devicemodel

import (
	resourceapi "k8s.io/api/resource/v1"
	utilversion "k8s.io/apimachinery/pkg/util/version"
)

// volta is the major compute capability of that generation.
const volta = 7

// BeforeVolta says whether a device is known to be older than Volta.
func BeforeVolta(device resourceapi.Device) bool {
	text := device.Attributes[AttributeCUDAComputeCapability].VersionValue
	if text == nil {
		return false
	}

	capability, err := utilversion.ParseGeneric(*text)
	return err == nil && capability.Major() > 0 && capability.Major() < volta
}
