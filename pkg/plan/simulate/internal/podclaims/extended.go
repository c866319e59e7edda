package podclaims

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/dynamic-resource-allocation/deviceclass/extendedresourcecache"

	"apportion.dev/apportion/pkg/plan/simulate/internal/noderesources"
)

// ExtendedClaim is the claim that kube-scheduler makes when a pod's containers request extended
// resources that a class serves (KEP-5004).
func (index *Index) ExtendedClaim(pod *corev1.Pod, resources []corev1.ResourceName) *resourceapi.ResourceClaim {
	meta := metav1.ObjectMeta{Annotations: map[string]string{resourceapi.ExtendedResourceClaimAnnotation: "true"}}
	return index.create(pod, "extended-resources", meta, resourceapi.ResourceClaimSpec{Devices: resourceapi.DeviceClaim{Requests: index.RequestsFor(pod, resources)}})
}

// RequestsFor are the requests for extended resources, in kube-scheduler's order.
func (index *Index) RequestsFor(pod *corev1.Pod, resources []corev1.ResourceName) []resourceapi.DeviceRequest {
	var requests []resourceapi.DeviceRequest
	for _, name := range resources {
		requests = append(requests, extendedRequests(pod, name, index.Extended.GetDeviceClass(name).Name)...)
	}
	slices.SortFunc(requests, func(a, b resourceapi.DeviceRequest) int { return cmp.Compare(a.Name, b.Name) })
	return requests
}

// extendedRequests are the requests for one extended resource: one for each container
// that lives as long as the pod, and one for what the greediest of the other init
// containers needs beyond what it can borrow from the containers that start after it.
func extendedRequests(pod *corev1.Pod, resource corev1.ResourceName, class string) []resourceapi.DeviceRequest {
	containers := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	wanted := make([]int64, len(containers))
	lasting := make([]int64, len(containers))
	for i, c := range containers {
		quantity := c.Resources.Requests[resource]
		wanted[i] = quantity.Value()
		if i >= len(pod.Spec.InitContainers) || noderesources.IsSidecar(c) {
			lasting[i] = wanted[i]
		}
	}
	request := func(i int, count int64) resourceapi.DeviceRequest {
		// The name that kube-scheduler gives the request: the container's index, and the resource's index
		// among the container's requests.
		names := slices.Sorted(maps.Keys(containers[i].Resources.Requests))
		return resourceapi.DeviceRequest{
			Name: fmt.Sprintf("container-%d-request-%d", i, slices.Index(names, resource)),
			Exactly: &resourceapi.ExactDeviceRequest{
				DeviceClassName: class, AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: count,
			},
		}
	}
	var requests []resourceapi.DeviceRequest
	greediest, extra := 0, int64(0)
	for i := range containers {
		if lasting[i] > 0 {
			requests = append(requests, request(i, lasting[i]))
			continue
		}
		beyond := wanted[i]
		for _, borrowed := range lasting[i:] {
			beyond -= borrowed
		}
		if beyond > extra {
			greediest, extra = i, beyond
		}
	}
	if extra > 0 {
		requests = append(requests, request(greediest, extra))
	}
	return requests
}

// Served are the requested resources that classes serve, in order.
func Served(requests corev1.ResourceList, classes *extendedresourcecache.ExtendedResourceCache) []corev1.ResourceName {
	var names []corev1.ResourceName
	for name, quantity := range requests {
		if noderesources.IsExtended(name) && !quantity.IsZero() && classes.GetDeviceClass(name) != nil {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
