package noderesources

import (
	"cmp"
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// anyAddress is the host IP of a port that is bound on all addresses.
const anyAddress = "0.0.0.0"

// HostPorts returns the host ports of the containers that live as long as the pod.
func HostPorts(pod *corev1.Pod) []corev1.ContainerPort {
	var ports []corev1.ContainerPort
	add := func(c *corev1.Container) {
		for _, p := range c.Ports {
			if pod.Spec.HostNetwork {
				p.HostPort = p.ContainerPort
			}
			if p.HostPort != 0 {
				ports = append(ports, corev1.ContainerPort{HostPort: p.HostPort, HostIP: cmp.Or(p.HostIP, anyAddress), Protocol: cmp.Or(p.Protocol, corev1.ProtocolTCP)})
			}
		}
	}
	for i := range pod.Spec.InitContainers {
		if IsSidecar(pod.Spec.InitContainers[i]) {
			add(&pod.Spec.InitContainers[i])
		}
	}
	for i := range pod.Spec.Containers {
		add(&pod.Spec.Containers[i])
	}
	return ports
}

// PortConflict names a wanted port that is taken, empty if there is none.
func PortConflict(wanted, taken []corev1.ContainerPort) string {
	for _, a := range wanted {
		for _, b := range taken {
			if a.HostPort == b.HostPort && a.Protocol == b.Protocol && (a.HostIP == b.HostIP || a.HostIP == anyAddress || b.HostIP == anyAddress) {
				return fmt.Sprintf("host port %d is taken", a.HostPort)
			}
		}
	}
	return ""
}
