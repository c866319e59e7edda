package devicemodel

import (
	"cmp"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/deviceattribute"

	"apportion.dev/apportion/pkg/gpu/inventory"
)

// Attributes in the driver's own domain. The standard attributes
// resource.kubernetes.io/pciBusID, pcieRoot and numaNode are published alongside them.
const (
	AttributeType = "type"
	// AttributeUUID is NVML's identifier. A partition that is made on demand has none, as
	// it gets a new one each time.
	AttributeUUID = "uuid"
	// AttributeParentUUID is the UUID of the GPU on which a partition lies.
	AttributeParentUUID = "parentUUID"
	// AttributeMemorySlices is a partition's part of its GPU's memory, as a multiple of the smallest partition's.
	AttributeMemorySlices = "memorySlices"
	// AttributeProfile is the MIG profile of a partition, as NVML writes it.
	AttributeProfile               = "profile"
	AttributeProductName           = "productName"
	AttributeBrand                 = "brand"
	AttributeArchitecture          = "architecture"
	AttributeCUDAComputeCapability = "cudaComputeCapability"
	AttributeDriverVersion         = "driverVersion"
	AttributeCUDADriverVersion     = "cudaDriverVersion"
	// AttributeNVLinkDomain is equal for the GPUs of a node that NVLink connects, and absent
	// for a GPU without NVLink; claims ask for linked GPUs with matchAttribute.
	AttributeNVLinkDomain = "nvlinkDomain"
	AttributeMIGCapable   = "migCapable"
	// AttributeMemoryEnforcement is MemoryEnforcementNVML or MemoryEnforcementNone.
	AttributeMemoryEnforcement = "memoryEnforcement"
	// AttributeReplicas is [Device.Replicas], and AttributeExtendedResource [Device.ExtendedResource].
	AttributeReplicas         = "replicas"
	AttributeExtendedResource = "extendedResource"
	// AttributeAddressingMode is published only with [Policy.NVIDIAAttributes].
	AttributeAddressingMode = "addressingMode"
)

// Values of AttributeType.
const (
	TypeGPU  = "gpu"
	TypeMIG  = "mig"
	TypeVFIO = "vfio"
)

// maxStringValue is the API's limit for string and version values in bytes.
const maxStringValue = resourceapi.DeviceAttributeMaxValueLength

// attributes are a device's attributes. A fact that is absent or has no valid form gets none.
type attributes map[resourceapi.QualifiedName]resourceapi.DeviceAttribute

// pciAddress is the form that the standard attribute pciBusID has: domain:bus:device.function.
var pciAddress = regexp.MustCompile(`^[0-9a-f]{4}(:[0-9a-f]{2}){2}\.[0-9a-f]$`)

// commonAttributes are those that a GPU shares with its partitions.
func commonAttributes(node inventory.Node, gpu inventory.GPU) attributes {
	a := attributes{}
	a.text(AttributeProductName, gpu.ProductName)
	a.text(AttributeBrand, gpu.Brand)
	a.text(AttributeArchitecture, gpu.Architecture)
	a.version(AttributeCUDAComputeCapability, gpu.CUDAComputeCapability)
	a.version(AttributeDriverVersion, node.DriverVersion)
	a.version(AttributeCUDADriverVersion, node.CUDADriverVersion)
	a.hostDevices(node)
	// The functions of deviceattribute that build these exist only on Linux, and the planner runs anywhere.
	if pciAddress.MatchString(gpu.PCIBusID) {
		a.text(deviceattribute.StandardDeviceAttributePCIBusID, gpu.PCIBusID)
	}
	a.text(deviceattribute.StandardDeviceAttributePCIeRoot, gpu.PCIeRoot)
	if gpu.NUMANode != nil && *gpu.NUMANode >= 0 {
		// The scalar form is valid whatever the cluster's gate for list attributes.
		a[deviceattribute.StandardDeviceAttributeNUMANode] = resourceapi.DeviceAttribute{IntValue: new(int64(*gpu.NUMANode))}
	}
	return a
}

// asNVIDIA changes the attributes to what NVIDIA's DRA driver publishes (GpuInfo.Attributes in
// its cmd/gpu-kubelet-plugin/deviceinfo.go), which are go-nvlib's words unchanged.
func (a attributes) asNVIDIA(gpu inventory.GPU) {
	architecture := gpu.Architecture
	if architecture == "Ada" {
		architecture = "Ada Lovelace"
	}
	a.text(AttributeArchitecture, cmp.Or(architecture, "Unknown"))
	a.text(AttributeBrand, cmp.Or(gpu.Brand, "Unknown"))
	a.text(AttributeAddressingMode, gpu.AddressingMode)
}

// text sets a string attribute. Values come from hardware and firmware, so they
// are cleaned and cut to the API's limit.
func (a attributes) text(name resourceapi.QualifiedName, value string) {
	if value = cleanText(value); value != "" {
		a[name] = resourceapi.DeviceAttribute{StringValue: &value}
	}
}

// cleanText returns value without invalid UTF-8, control characters and surrounding whitespace,
// and at most maxStringValue bytes of it, cut between characters.
func cleanText(value string) string {
	value = strings.Map(func(r rune) rune {
		if r == utf8.RuneError || unicode.IsControl(r) {
			return -1
		}
		return r
	}, value)
	value = strings.TrimSpace(value)
	return strings.TrimSpace(strings.ToValidUTF8(value[:min(len(value), maxStringValue)], ""))
}

// releaseVersion is a semantic version without pre-release and build, which
// hardware versions never have.
var releaseVersion = regexp.MustCompile(`^(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)\.(0|[1-9][0-9]*)$`)

func (a attributes) version(name resourceapi.QualifiedName, v inventory.Version) {
	if value := v.Semver; len(value) <= maxStringValue && releaseVersion.MatchString(value) {
		a[name] = resourceapi.DeviceAttribute{VersionValue: &value}
	}
}
