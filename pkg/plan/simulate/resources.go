package simulate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// requestsOf is what a pod takes from a node: what its containers request, and one pod.
func requestsOf(pod *corev1.Pod) corev1.ResourceList {
	// For a pod that runs, the kubelet may know better than the spec (KEP-1287).
	requests := resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{UseStatusResources: pod.Spec.NodeName != ""})
	requests[corev1.ResourcePods] = *resource.NewQuantity(1, resource.DecimalSI)
	return requests
}

// DefaultRequests defaults containers' missing requests to their limits, as the API server does.
func DefaultRequests(pod *corev1.Pod) {
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			if resources := &containers[i].Resources; len(resources.Limits) > 0 {
				requests := resources.Limits.DeepCopy()
				maps.Copy(requests, resources.Requests)
				resources.Requests = requests
			}
		}
	}
}

func withoutExtended(requests corev1.ResourceList) corev1.ResourceList {
	maps.DeleteFunc(requests, func(name corev1.ResourceName, _ resource.Quantity) bool { return isExtended(name) })
	return requests
}

// load is what pods take from a node, apart from devices. It is not changed once it is made.
type load struct {
	requests corev1.ResourceList
	volumes  []volumes.Attachment
	ports    []corev1.ContainerPort
}

func (l load) with(more load) load {
	return load{plus(l.requests, more.requests), slices.Concat(l.volumes, more.volumes), slices.Concat(l.ports, more.ports)}
}

// Resources that are unlimited if allocatable does not list them: on an instance type, and on a
// node.
var (
	unlimited   = []corev1.ResourceName{corev1.ResourceCPU, corev1.ResourceMemory, corev1.ResourceEphemeralStorage, corev1.ResourcePods}
	nothingElse []corev1.ResourceName
)

// need is a request, and its sum with what is used.
type need struct {
	name         corev1.ResourceName
	request, sum resource.Quantity
}

type needs []need

func needsOf(requests, used corev1.ResourceList) needs {
	all := make(needs, 0, len(requests))
	for name, request := range requests {
		if !request.IsZero() {
			sum := request.DeepCopy()
			sum.Add(used[name])
			all = append(all, need{name, request, sum})
		}
	}
	slices.SortFunc(all, func(a, b need) int { return cmp.Compare(a.name, b.name) })
	return all
}

// lacking is the first need that is not met, nil if all are.
func (all needs) lacking(allocatable corev1.ResourceList, unlimited []corev1.ResourceName) *need {
	for i := range all {
		if total, named := allocatable[all[i].name]; all[i].sum.Cmp(total) > 0 && (named || !slices.Contains(unlimited, all[i].name)) {
			return &all[i]
		}
	}
	return nil
}

// shortage describes the result of lacking in words.
func (all needs) shortage(allocatable corev1.ResourceList, unlimited []corev1.ResourceName) string {
	n := all.lacking(allocatable, unlimited)
	if n == nil {
		return ""
	}
	total, named := allocatable[n.name]
	switch {
	case !named:
		return fmt.Sprintf("it has no allocatable %s", n.name)
	case n.name == corev1.ResourcePods:
		return fmt.Sprintf("it has room for %s pods, all taken", total.String())
	}
	left := total.DeepCopy()
	left.Add(n.request)
	left.Sub(n.sum)
	return fmt.Sprintf("%s: %s of %s left, %s wanted", n.name, left.String(), total.String(), n.request.String())
}

// anyAddress is the host IP of a port that is bound on all addresses.
const anyAddress = "0.0.0.0"

// hostPorts returns the host ports of the containers that live as long as the pod.
func hostPorts(pod *corev1.Pod) []corev1.ContainerPort {
	var ports []corev1.ContainerPort
	for i, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		for _, p := range c.Ports {
			if pod.Spec.HostNetwork {
				p.HostPort = p.ContainerPort
			}
			if p.HostPort != 0 && (i >= len(pod.Spec.InitContainers) || isSidecar(c)) {
				ports = append(ports, corev1.ContainerPort{HostPort: p.HostPort, HostIP: cmp.Or(p.HostIP, anyAddress), Protocol: cmp.Or(p.Protocol, corev1.ProtocolTCP)})
			}
		}
	}
	return ports
}

func isSidecar(c corev1.Container) bool {
	return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
}

func portConflict(wanted, taken []corev1.ContainerPort) string {
	for _, a := range wanted {
		for _, b := range taken {
			if a.HostPort == b.HostPort && a.Protocol == b.Protocol && (a.HostIP == b.HostIP || a.HostIP == anyAddress || b.HostIP == anyAddress) {
				return fmt.Sprintf("host port %d is taken", a.HostPort)
			}
		}
	}
	return ""
}

// plus adds quantities of the same name; neither map is changed.
func plus[K ~string](a, b map[K]resource.Quantity) map[K]resource.Quantity {
	sum := map[K]resource.Quantity{}
	for _, quantities := range []map[K]resource.Quantity{a, b} {
		for name, quantity := range quantities {
			total := sum[name]
			total.Add(quantity)
			sum[name] = total
		}
	}
	return sum
}
