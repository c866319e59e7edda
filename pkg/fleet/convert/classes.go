package convert

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"apportion.dev/apportion/api/resource/v1alpha1"
	"apportion.dev/apportion/pkg/gpu"
	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// classOf is the DeviceClass that serves a resource of the device plugin; empty for other resources.
// extended is the chart's deviceClasses.extended.enabled.
func (c *Converter) classOf(resource string, extended bool) string {
	switch {
	case strings.HasPrefix(resource, migResource):
		return strings.TrimPrefix(resource, "nvidia.com/") + "." + c.DriverName
	case resource == devicemodel.ResourceSharedGPU:
		return gpu.ExtendedSharedClass(c.DriverName)
	case resource == devicemodel.ResourceGPU && extended:
		return gpu.ExtendedClass(c.DriverName)
	case resource == devicemodel.ResourceGPU:
		return c.DriverName
	}
	return ""
}

// classOfPartitions is the chart's class for all partitions.
func (c *Converter) classOfPartitions() string {
	_, domain, _ := strings.Cut(c.DriverName, ".")
	return "mig." + domain
}

// partitionResources returns the nvidia.com/mig-* resources that pods may ask for.
func (c *Converter) partitionResources(groups []group, n *notes) ([]string, error) {
	var resources []string
	for _, profile := range c.MIGProfiles {
		if err := checkProfile(profile); err != nil {
			return nil, err
		}
		resources = append(resources, resourceOf(profile))
	}
	for _, resource := range c.resources {
		if profile, ok := profileOf(resource); ok && checkProfile(profile) == nil {
			resources = append(resources, resource)
		}
	}
	layouts := c.layoutsInUse
	if len(layouts) == 0 {
		layouts = slices.Collect(maps.Keys(c.layouts))
	}
	for _, g := range groups {
		if g.single() {
			continue
		}
		for _, layout := range layouts {
			for _, profile := range c.profilesOfLayout(layout) {
				resources = append(resources, resourceOf(profile))
			}
		}
		for _, p := range g.partitions {
			resources = append(resources, resourceOf(p.Profile))
			if p.Rename {
				resources = append(resources, resourceOf(p.Profile)+devicemodel.SharedSuffix)
			}
		}
		if g.flags.migStrategy == string(devicemodel.MIGStrategyMixed) && len(c.layoutsInUse) == 0 {
			n.add("MIG strategy mixed", "each %s* resource needs a DeviceClass; convert the Nodes too (kubectl get nodes -o yaml), or list the missing MIG profiles in --mig-profiles", migResource)
		}
	}
	return sorted(resources), nil
}

// partitionClass serves one resource. The devices of NVIDIA's DRA driver, which can have the same
// driver name, lack the attribute that names it.
func (c *Converter) partitionClass(resource string, config *v1alpha1.MIGConfig) resourceapi.DeviceClass {
	profile, _ := profileOf(resource)
	attributes := fmt.Sprintf("device.attributes[%q]", c.DriverName)
	expression := fmt.Sprintf(`device.driver == %[1]q && %[2]s.type == %[3]q && %[2]s.profile == %[4]q && (has(%[2]s.%[5]s) ? %[2]s.%[5]s : "") == %[6]q`,
		c.DriverName, attributes, devicemodel.TypeMIG, profile, devicemodel.AttributeExtendedResource, resource)
	class := resourceapi.DeviceClass{
		APIVersion: resourceapi.SchemeGroupVersion.String(), Kind: "DeviceClass",
		Name: c.classOf(resource, false),
		Spec: resourceapi.DeviceClassSpec{
			ExtendedResourceName: &resource,
			Selectors:            []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: expression}}},
		},
	}
	if config != nil {
		opaque := &resourceapi.OpaqueDeviceConfiguration{Driver: c.DriverName, Parameters: runtime.RawExtension{Object: config}}
		class.Spec.Config = []resourceapi.DeviceClassConfiguration{{Opaque: opaque}}
	}
	return class
}
