package deviceset

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// attributes are those that some device has in the driver's own domain.
var attributes = []string{
	devicemodel.AttributeType, devicemodel.AttributeUUID, devicemodel.AttributeParentUUID, devicemodel.AttributeMemorySlices, devicemodel.AttributeProfile,
	devicemodel.AttributeProductName, devicemodel.AttributeBrand, devicemodel.AttributeArchitecture, devicemodel.AttributeCUDAComputeCapability,
	devicemodel.AttributeDriverVersion, devicemodel.AttributeCUDADriverVersion, devicemodel.AttributeNVLinkDomain, devicemodel.AttributeMIGCapable,
	devicemodel.AttributeMemoryEnforcement, devicemodel.AttributeReplicas, devicemodel.AttributeExtendedResource, devicemodel.AttributeAddressingMode,
	devicemodel.AttributeGDRCopy, devicemodel.AttributeGDS, devicemodel.AttributeMOFED, devicemodel.AttributeIMEX,
	devicemodel.AttributeVendorID, devicemodel.AttributeDeviceID, devicemodel.AttributeIOMMUFDEnabled,
}

// attributeUse matches the name of an attribute, or that of a method with its parenthesis.
var attributeUse = regexp.MustCompile(`attributes\[['"]gpu\.(?:apportion\.dev|nvidia\.com)['"]\](?:\.|\[['"])(\w{1,40}\(?)`)

// AttributeRemedy names an attribute that a selector reads and that no device has. It is empty if there is none.
func AttributeRemedy(expression string) string {
	for _, use := range attributeUse.FindAllStringSubmatch(expression, -1) {
		name := use[1]
		if slices.Contains(attributes, name) || strings.HasSuffix(name, "(") {
			continue
		}

		advice := "see docs/reference/attributes.md"
		if name == devicemodel.CapacityMemory {
			advice = "read it from device.capacity"
		} else if i := slices.IndexFunc(attributes, func(known string) bool { return strings.Contains(strings.ToLower(known), strings.ToLower(name)) }); i >= 0 {
			advice = "try " + attributes[i]
		}
		return fmt.Sprintf("no device has the attribute %q; %s", name, advice)
	}
	return ""
}

// PartitionClassRemedy is for a resource such as nvidia.com/mig-1g.10gb that no DeviceClass serves. It is
// empty for a resource of another kind.
func PartitionClassRemedy(name corev1.ResourceName) string {
	profile, isPartition := strings.CutPrefix(string(name), "nvidia.com/mig-")
	if !isPartition {
		return ""
	}
	return "add the class that `apportion convert --mig-profiles " + strings.TrimSuffix(profile, ".shared") + "` writes"
}
