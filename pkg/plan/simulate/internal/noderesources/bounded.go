package noderesources

import (
	"maps"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// The API server accepts quantities such as 1e1000000. To add or compare one takes a number with as
// many digits, so none may get that far.

// Range is the range of quantities, in words.
const Range = "0, or 1n to 8Ei"

// Bounded returns the nearest quantity in [Range], and whether that is q itself. It takes little time
// for any q.
func Bounded(q resource.Quantity) (bounded resource.Quantity, inRange bool) {
	switch size := math.Abs(q.AsApproximateFloat64()); {
	case q.IsZero():
		const mostDigits = 100
		if digits := new(q).AsDec().Scale(); digits < -mostDigits || digits > mostDigits {
			return resource.Quantity{Format: q.Format}, false
		}
	case size < 0.999e-9:
		return *resource.NewScaledQuantity(int64(q.Sign()), resource.Nano), false
	case size > math.MaxInt64 || math.IsNaN(size):
		return *resource.NewQuantity(int64(q.Sign())*math.MaxInt64, resource.DecimalSI), false
	}
	return q, true
}

// OutOfRange returns the first name whose quantity is not in [Range], empty if there is none.
func OutOfRange[K ~string](quantities map[K]resource.Quantity) (first K) {
	for name, q := range quantities {
		if _, inRange := Bounded(q); !inRange && (first == "" || name < first) {
			first = name
		}
	}
	return first
}

// Bound brings quantities into [Range].
func Bound[K ~string](quantities map[K]resource.Quantity) {
	for _, name := range slices.Collect(maps.Keys(quantities)) {
		quantities[name], _ = Bounded(quantities[name])
	}
}

// RequestOutOfRange names a resource of which a pod requests an amount that is not in [Range], empty
// if there is none.
func RequestOutOfRange(pod *corev1.Pod) corev1.ResourceName {
	for _, list := range requestLists(pod) {
		if name := OutOfRange(list); name != "" {
			return name
		}
	}
	return ""
}

// BoundedPod returns the pod, or a copy whose requests are in [Range].
func BoundedPod(pod *corev1.Pod) *corev1.Pod {
	if RequestOutOfRange(pod) == "" {
		return pod
	}
	pod = pod.DeepCopy()
	for _, list := range requestLists(pod) {
		Bound(list)
	}
	return pod
}

// requestLists are all lists that go into a pod's requests.
func requestLists(pod *corev1.Pod) []corev1.ResourceList {
	lists := append(make([]corev1.ResourceList, 0, 8), pod.Spec.Overhead, pod.Status.AllocatedResources)
	add := func(resources *corev1.ResourceRequirements) {
		if resources != nil {
			lists = append(lists, resources.Requests)
		}
	}
	add(pod.Spec.Resources)
	add(pod.Status.Resources)
	for _, containers := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range containers {
			add(&containers[i].Resources)
		}
	}
	for _, statuses := range [][]corev1.ContainerStatus{pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses} {
		for i := range statuses {
			add(statuses[i].Resources)
			lists = append(lists, statuses[i].AllocatedResources)
		}
	}
	return lists
}
