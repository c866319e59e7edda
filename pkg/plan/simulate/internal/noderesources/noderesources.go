// Package noderesources counts what pods take from a node apart from devices: requests, volumes
// and host ports.
package noderesources

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"apportion.dev/apportion/pkg/plan/simulate/internal/volumes"
)

// IsExtended says whether a resource is one that no kubelet knows by itself, or the
// implicit name of a class.
func IsExtended(name corev1.ResourceName) bool {
	text := string(name)
	if strings.HasPrefix(text, resourceapi.ResourceDeviceClassPrefix) {
		return true
	}
	return strings.Contains(text, "/") && !strings.Contains(text, corev1.ResourceDefaultNamespacePrefix)
}

// LeftOver is what is left of the resources that a node limits.
func LeftOver(allocatable, used corev1.ResourceList) corev1.ResourceList {
	if len(allocatable) == 0 {
		return nil
	}
	left := corev1.ResourceList{}
	for _, name := range slices.Sorted(maps.Keys(allocatable)) {
		quantity := allocatable[name].DeepCopy()
		quantity.Sub(used[name])
		left[name] = quantity
	}
	return left
}

// RequestsOf is what a pod takes from a node: what its containers request, and one pod. Amounts
// that are out of [Range] count as the nearest that is in it.
func RequestsOf(pod *corev1.Pod) corev1.ResourceList {
	// For a pod that runs, the kubelet may know better than the spec (KEP-1287).
	requests := resourcehelper.PodRequests(BoundedPod(pod), resourcehelper.PodResourcesOptions{UseStatusResources: pod.Spec.NodeName != ""})
	requests[corev1.ResourcePods] = *resource.NewQuantity(1, resource.DecimalSI)
	return requests
}

// WithoutExtended deletes the extended resources from requests.
func WithoutExtended(requests corev1.ResourceList) corev1.ResourceList {
	maps.DeleteFunc(requests, func(name corev1.ResourceName, _ resource.Quantity) bool { return IsExtended(name) })
	return requests
}

// Load is what pods take from a node, apart from devices. It is not changed once it is made.
type Load struct {
	Requests corev1.ResourceList
	Volumes  []volumes.Attachment
	Ports    []corev1.ContainerPort
}

// LoadOf is the load of one pod with these volumes.
func LoadOf(pod *corev1.Pod, attachments []volumes.Attachment) Load {
	return Load{RequestsOf(pod), attachments, HostPorts(pod)}
}

// With returns the sum of two loads.
func (l Load) With(more Load) Load {
	return Load{Plus(l.Requests, more.Requests), slices.Concat(l.Volumes, more.Volumes), slices.Concat(l.Ports, more.Ports)}
}

// Add adds the load of a pod to one that is still being made, and that nothing else refers to.
func (l *Load) Add(pod *corev1.Pod, attachments []volumes.Attachment) {
	if l.Requests == nil {
		l.Requests = corev1.ResourceList{}
	}
	l.Volumes, l.Ports = append(l.Volumes, attachments...), append(l.Ports, HostPorts(pod)...)
	if !requestsAddUp(pod) {
		addTo(l.Requests, RequestsOf(pod))
		return
	}
	for i := range pod.Spec.Containers {
		addTo(l.Requests, pod.Spec.Containers[i].Resources.Requests)
	}
	addTo(l.Requests, onePod)
}

var onePod = corev1.ResourceList{corev1.ResourcePods: *resource.NewQuantity(1, resource.DecimalSI)}

// requestsAddUp says whether a pod takes just the sum of its containers' requests. Most do, and
// [RequestsOf] would be most of the cost of reading a large cluster.
func requestsAddUp(pod *corev1.Pod) bool {
	if len(pod.Spec.InitContainers) > 0 || len(pod.Spec.Overhead) > 0 || pod.Spec.Resources != nil ||
		resourcehelper.IsPodResizeInfeasible(pod) || RequestOutOfRange(pod) != "" {
		return false
	}
	for i := range pod.Status.ContainerStatuses {
		status := &pod.Status.ContainerStatuses[i]
		if i >= len(pod.Spec.Containers) || status.Name != pod.Spec.Containers[i].Name {
			return false
		}
		requests := pod.Spec.Containers[i].Resources.Requests
		if exceeds(status.AllocatedResources, requests) || status.Resources != nil && exceeds(status.Resources.Requests, requests) {
			return false
		}
	}
	return true
}

func exceeds(a, b corev1.ResourceList) bool {
	for name, quantity := range a {
		if other, has := b[name]; !has || quantity.Cmp(other) > 0 {
			return true
		}
	}
	return false
}

// Without undoes [Load.With].
func (l Load) Without(less Load) Load {
	requests := l.Requests.DeepCopy()
	for name, quantity := range less.Requests {
		left := requests[name]
		left.Sub(quantity)
		requests[name] = left
	}
	return Load{requests, withoutOnce(l.Volumes, less.Volumes), withoutOnce(l.Ports, less.Ports)}
}

// withoutOnce leaves out one item of all for each of less.
func withoutOnce[T comparable](all, less []T) []T {
	for _, item := range less {
		if i := slices.Index(all, item); i >= 0 {
			all = slices.Concat(all[:i], all[i+1:])
		}
	}
	return all
}

// Need is a request, and its sum with what is used.
type Need struct {
	name         corev1.ResourceName
	request, sum resource.Quantity
}

// Name is the resource's.
func (n *Need) Name() corev1.ResourceName { return n.name }

// Needs are sorted by name.
type Needs []Need

// NeedsOf adds requests to what is used.
func NeedsOf(requests, used corev1.ResourceList) Needs {
	all := make(Needs, 0, len(requests))
	for name, request := range requests {
		if !request.IsZero() {
			sum := request.DeepCopy()
			sum.Add(used[name])
			all = append(all, Need{name, request, sum})
		}
	}
	slices.SortFunc(all, func(a, b Need) int { return cmp.Compare(a.name, b.name) })
	return all
}

// Lacking is the first need that is not met, nil if all are.
func (all Needs) Lacking(allocatable corev1.ResourceList, unlimited []corev1.ResourceName) *Need {
	for i := range all {
		if total, named := allocatable[all[i].name]; all[i].sum.Cmp(total) > 0 && (named || !slices.Contains(unlimited, all[i].name)) {
			return &all[i]
		}
	}
	return nil
}

// Shortage describes the result of Lacking in words.
func (all Needs) Shortage(allocatable corev1.ResourceList, unlimited []corev1.ResourceName) string {
	n := all.Lacking(allocatable, unlimited)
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

// IsSidecar says whether an init container lives as long as its pod.
func IsSidecar(c corev1.Container) bool {
	return c.RestartPolicy != nil && *c.RestartPolicy == corev1.ContainerRestartPolicyAlways
}

// Plus adds quantities of the same name; neither map is changed.
func Plus[K ~string](a, b map[K]resource.Quantity) map[K]resource.Quantity {
	sum := map[K]resource.Quantity{}
	addTo(sum, a)
	addTo(sum, b)
	return sum
}

func addTo[K ~string](sum, more map[K]resource.Quantity) {
	for name, quantity := range more {
		total := sum[name]
		total.Add(quantity)
		sum[name] = total
	}
}

// AtMostLeft is what is left of a resource by the rules of [Needs.Lacking], or slightly more.
func AtMostLeft(name corev1.ResourceName, allocatable, used corev1.ResourceList, unlimited []corev1.ResourceName) float64 {
	total, named := allocatable[name]
	if !named && slices.Contains(unlimited, name) {
		return math.Inf(1)
	}
	const slop = 1 + 1e-9
	return total.AsApproximateFloat64()*slop - new(used[name]).AsApproximateFloat64()
}
