package manifests

import (
	"fmt"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
	"apportion.dev/apportion/pkg/plan/simulate"
	"apportion.dev/apportion/pkg/protocol/computedomain"
)

// ClassesFor are the DeviceClasses that the chart must have for the devices of some nodes and instance
// types: [DriverClasses], or [ExtendedClasses] if a device needs them.
func ClassesFor(driver string, published []*resourceapi.ResourceSlice, types []*simulate.InstanceType) []*resourceapi.DeviceClass {
	needed := slices.ContainsFunc(published, func(s *resourceapi.ResourceSlice) bool {
		return s.Spec.Driver == driver && slices.ContainsFunc(s.Spec.Devices, needsExtendedClasses)
	})
	for _, it := range types {
		for _, template := range it.Templates {
			for _, slice := range template.Slices {
				needed = needed || template.Driver == driver && slices.ContainsFunc(slice.Devices, needsExtendedClasses)
			}
		}
	}
	classes := DriverClasses(driver)
	if needed {
		classes = ExtendedClasses(driver)
	}
	// A class without devices does no harm, and the answer then says that no node has them.
	return append(classes, classOfType(driver, gpu.VFIOClass(driver), devicemodel.TypeVFIO, nil), computedomain.DeviceClass())
}

// needsExtendedClasses says whether a device is a GPU that does not serve nvidia.com/gpu, or a
// partition that serves it under either name.
func needsExtendedClasses(d resourceapi.Device) bool {
	resource := ptr.Deref(d.Attributes[devicemodel.AttributeExtendedResource].StringValue, "")
	if ptr.Deref(d.Attributes[devicemodel.AttributeType].StringValue, "") == devicemodel.TypeMIG {
		return strings.HasPrefix(resource, devicemodel.ResourceGPU)
	}
	return resource != "" && resource != devicemodel.ResourceGPU
}

// ExtendedClasses are the DeviceClasses that the chart makes with deviceClasses.extended.enabled, for
// a driver's name.
func ExtendedClasses(driver string) []*resourceapi.DeviceClass {
	class := func(name, resource string) *resourceapi.DeviceClass {
		expression := fmt.Sprintf(`device.driver == %[1]q && device.attributes[%[1]q].?extendedResource.orValue("nvidia.com/" + device.attributes[%[1]q].type) == %[2]q`, driver, resource)
		return &resourceapi.DeviceClass{
			Name: name,
			Spec: resourceapi.DeviceClassSpec{
				Selectors:            []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}},
				ExtendedResourceName: &resource,
			},
		}
	}
	classes := DriverClasses(driver)
	for _, class := range classes {
		class.Spec.ExtendedResourceName = nil
	}
	return append(classes, class(gpu.ExtendedClass(driver), devicemodel.ResourceGPU), class(gpu.ExtendedSharedClass(driver), devicemodel.ResourceSharedGPU))
}
