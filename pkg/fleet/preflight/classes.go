package preflight

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/protocol/drivername"
)

// isOurs is true for a class that selects the devices of the installed driver.
func (c *cluster) isOurs(class *resourceapi.DeviceClass) bool {
	name := c.options.DriverName
	if !c.installed {
		// The classes that convert writes may be applied before the chart.
		return strings.HasSuffix(class.Name, "."+name)
	}
	return class.Name == name || drivername.Mentions(class.Spec.Selectors, name)
}

// serving returns the classes that name an extended resource: this driver's, and the others.
func (c *cluster) serving(resource corev1.ResourceName) (ours, others []*resourceapi.DeviceClass) {
	for i := range c.Classes {
		switch class := &c.Classes[i]; {
		case class.Spec.ExtendedResourceName == nil || *class.Spec.ExtendedResourceName != string(resource):
		case c.isOurs(class):
			ours = append(ours, class)
		default:
			others = append(others, class)
		}
	}
	return ours, others
}

func (c *cluster) extendedResource() []Finding {
	if gate := c.gate(gateExtendedResource); !gate.Enabled {
		return []Finding{{
			Severity: c.blocksMigration(),
			Message:  gate.off() + ", so pods that ask for nvidia.com/gpu cannot run on nodes without a device plugin.",
			Remedy:   turnGateOn + " Or change the pods to use ResourceClaims.",
		}}
	}
	if !c.installed {
		return nil
	}
	var findings []Finding
	for _, resource := range c.movingResources() {
		if ours, _ := c.serving(resource); len(ours) == 0 {
			findings = append(findings, found(MigrationBlocker, refs("Node", c.moving, func(node *corev1.Node) bool { return allocatable(node, resource) > 0 }),
				fmt.Sprintf("No DeviceClass of %s serves %s, so pods that ask for it could not run on these nodes after the migration.", c.options.DriverName, resource),
				"Upgrade the chart with the values of apportion preflight -o values, and apply the classes of -o objects.")...)
		}
	}
	return findings
}

// secondClass finds resources that two classes would name. kube-scheduler then uses the newer class for
// all nodes.
func (c *cluster) secondClass() []Finding {
	resources := c.movingResources()
	if !slices.Contains(resources, gpuResource) {
		resources = append(resources, gpuResource)
	}
	var findings []Finding
	for _, resource := range resources {
		ours, others := c.serving(resource)
		// The chart replaces a class that has the name of its own.
		rivals := slices.DeleteFunc(slices.Clone(others), func(class *resourceapi.DeviceClass) bool { return class.Name == c.options.DriverName })
		if c.installed {
			if rivals = slices.Concat(ours, others); len(ours) == 0 || len(rivals) == 1 {
				continue
			}
		}

		remedy := "Remove spec.extendedResourceName from the other class before you set it on Apportion's class. If you remove it later, restart kube-scheduler afterwards. " +
			"To leave nvidia.com/gpu to the other class, set the chart value extendedResourceName to \"\" and ignore this check."
		if resource == gpuResource && c.nvidiaKeepsResource() {
			remedy = `While NVIDIA's DRA driver serves GPUs, set the chart value extendedResourceName to "", as the generated values do, and ignore this check. ` +
				"If Apportion's class already had the resource, restart kube-scheduler afterwards."
		}
		findings = append(findings, found(Blocker, refs("DeviceClass", rivals, func(*resourceapi.DeviceClass) bool { return true }),
			fmt.Sprintf("Only one DeviceClass can serve %s. With Apportion's class there are several, and kube-scheduler uses the newest class on all nodes, even on nodes without that class's DRA driver.", resource),
			remedy)...)
	}
	return findings
}
