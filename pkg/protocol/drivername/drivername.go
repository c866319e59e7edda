// Package drivername knows the two names that manifests use for the driver, and finds the installed one.
package drivername

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
)

const (
	// Default is the chart's driverName.
	Default = "gpu.apportion.dev"
	// NVIDIA is the name of NVIDIA's DRA driver, under which its manifests run.
	NVIDIA = "gpu.nvidia.com"
)

// OfClass returns the name under which the chart has a class; empty if it has it under neither.
func OfClass(class string) string {
	for _, name := range []string{Default, NVIDIA} {
		if class == name || class == PartitionClass(name) || strings.HasSuffix(class, "."+name) {
			return name
		}
	}
	return ""
}

// PartitionClass is the chart's class for the partitions of a driver.
func PartitionClass(driver string) string {
	_, domain, _ := strings.Cut(driver, ".")
	return "mig." + domain
}

// OfPlugin returns the driver's name in a pod of the chart's kubelet plugin; empty for any other pod.
func OfPlugin(pod *corev1.PodSpec) string {
	for _, container := range pod.Containers {
		for _, argument := range container.Args {
			if name, found := strings.CutPrefix(argument, "--driver-name="); found {
				return name
			}
		}
	}
	return ""
}

// Other returns the one of the two names that is not this.
func Other(name string) string {
	if name == NVIDIA {
		return Default
	}
	return NVIDIA
}

// Remedy is for a manifest that was written for another name than the installed one.
func Remedy(written, installed string) string {
	return "it is written for the driver name " + written + "; install Apportion with driverName=" + written +
		" (--driver-name without a cluster), or change its classes, selectors and configs to those of " + installed
}

// MissingClass is the [Remedy] for a class that the other name would have; empty if that is not the cause.
func MissingClass(class string, classes []*resourceapi.DeviceClass) string {
	written := OfClass(class)
	installed := Installed(classes)
	if written == "" || len(installed) == 0 || slices.Contains(installed, written) {
		return ""
	}
	return Remedy(written, installed[0])
}

// Installed returns the names of Apportion's installations, sorted. Each has a class of its own name.
func Installed(classes []*resourceapi.DeviceClass) (names []string) {
	for _, class := range classes {
		ours := class.Name == Default || class.Annotations[SettingsAnnotation] != "" || strings.HasPrefix(class.Labels["helm.sh/chart"], "apportion-")
		if ours && Mentions(class.Spec.Selectors, class.Name) {
			names = append(names, class.Name)
		}
	}

	slices.Sort(names)
	return names
}

// IsForeign reports whether a driver is not Apportion: it has a class of its own name that the chart did not make.
func IsForeign(driver string, classes []*resourceapi.DeviceClass) bool {
	hasClass := slices.ContainsFunc(classes, func(class *resourceapi.DeviceClass) bool { return class.Name == driver })
	return driver != Default && hasClass && !slices.Contains(Installed(classes), driver)
}

// OnlyNVIDIA reports whether NVIDIA's DRA driver for GPUs is installed, and Apportion is not.
func OnlyNVIDIA(classes []*resourceapi.DeviceClass) bool {
	return IsForeign(NVIDIA, classes) && len(Installed(classes)) == 0
}

// SettingsAnnotation is on the chart's class for GPUs, wherever the webhook runs.
const SettingsAnnotation = "apportion.dev/requests"

// NewNodesAnnotation is on the same class, and has the arguments with which new nodes are planned.
const NewNodesAnnotation = "apportion.dev/new-nodes"

// Mentions says whether a selector has a string, such as a driver's name.
func Mentions(selectors []resourceapi.DeviceSelector, text string) bool {
	return slices.ContainsFunc(selectors, func(s resourceapi.DeviceSelector) bool {
		return s.CEL != nil && strings.Contains(strings.ReplaceAll(s.CEL.Expression, "'", `"`), `"`+text+`"`)
	})
}

// SelectorRemedy is the [Remedy] for a selector that reads attributes of the other driver name than its
// class has. It is empty for any other selector.
func SelectorRemedy(class, expression string) string {
	if driver := OfClass(class); driver != "" && strings.Contains(expression, Other(driver)) {
		return Remedy(Other(driver), driver)
	}
	return ""
}
