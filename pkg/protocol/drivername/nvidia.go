package drivername

import (
	"path"
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

const (
	// MoveGuide is the page on replacing NVIDIA's DRA driver.
	MoveGuide = "docs/guides/from-nvidia-dra.md"
	// NVIDIAContainer is the container for GPUs in the kubelet plugin of NVIDIA's DRA driver.
	NVIDIAContainer = "gpus"
)

// nvidiaDevice matches "gpu-MINOR", its partitions and "gpu-vfio-INDEX" (CanonicalName in NVIDIA's
// cmd/gpu-kubelet-plugin). In every release, Apportion's names have eight digits or more after "gpu-".
var nvidiaDevice = regexp.MustCompile(`^gpu-(vfio-)?\d{1,3}(-mig-|$)`)

// IsNVIDIADevice reports whether NVIDIA's DRA driver published a device, even if Apportion has the same name.
func IsNVIDIADevice(driver, device string) bool {
	return driver == NVIDIA && nvidiaDevice.MatchString(device)
}

// IsNVIDIAPlugin reports whether a pod is the kubelet plugin of NVIDIA's DRA driver, and serves GPUs
// rather than only ComputeDomains. Any user can give a container the name, but not this directory of the host.
func IsNVIDIAPlugin(pod *corev1.PodSpec) bool {
	registers := slices.ContainsFunc(pod.Volumes, func(v corev1.Volume) bool {
		return v.HostPath != nil && path.Base(v.HostPath.Path) == "plugins_registry"
	})
	return registers && slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == NVIDIAContainer })
}
