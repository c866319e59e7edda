package preflight

import (
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"apportion.dev/apportion/internal/protocol/gpurequest"
)

const visibleDevices = "NVIDIA_VISIBLE_DEVICES"

// managesGPUs matches the images that see all GPUs but run no work on them.
var managesGPUs = regexp.MustCompile(`device-plugin|gpu-feature-discovery|dcgm|gpu-operator|mig-manager|container-toolkit|dra-driver|nvidia/driver|gpu.exporter|/hami[:@]|/apportion[:@]`)

// seesGPUsWithoutRequest reports whether NVIDIA's container runtime may give a pod GPUs that it has not
// requested. CUDA's images set the variable themselves, so the runtime class is enough.
func seesGPUsWithoutRequest(pod *corev1.Pod) bool {
	if len(largestRequests(pod)) > 0 || len(pod.Spec.ResourceClaims) > 0 || wantsFraction(pod) || hasLimit(pod, gpurequest.IsSize) || hasLimit(pod, isGPULike) ||
		slices.ContainsFunc(pod.Spec.Containers, func(container corev1.Container) bool { return managesGPUs.MatchString(container.Image) }) {
		return false
	}

	return slices.ContainsFunc(pod.Spec.Containers, func(container corev1.Container) bool {
		for _, variable := range slices.Backward(container.Env) {
			if variable.Name == visibleDevices {
				return variable.ValueFrom != nil || !slices.Contains([]string{"", "void", "none"}, variable.Value)
			}
		}
		return strings.HasPrefix(ptr.Deref(pod.Spec.RuntimeClassName, ""), "nvidia")
	})
}

func (c *cluster) unrequestedGPUs() []Finding {
	var pods []string
	for i := range c.Pods {
		pod := &c.Pods[i]
		node := c.nodes[pod.Spec.NodeName]
		if seesGPUsWithoutRequest(pod) && (node == nil || (slices.Contains(c.gpuNodes, node) && !isKept(node))) {
			pods = append(pods, ref("Pod", pod))
		}
	}

	return found(Warning, pods, "These pods can use GPUs without requesting them. On a migrated node, no claim gets a GPU on which such a pod already has a process.",
		"Let every pod that uses the GPU request a share, with a limit such as apportion.dev/gpu-memory: 8Gi, or set sharing.replicas and request nvidia.com/gpu. Remove "+visibleDevices+" from the pods.")
}
