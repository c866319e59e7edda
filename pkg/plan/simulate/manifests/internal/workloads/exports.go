package workloads

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// WithoutExports returns the pods of the input, except those that were exported together with their workload
// from the cluster that has the live pods. They would hide a change of the workload's template. Leaving them
// out loses no pod, because the cluster has those that still exist.
func WithoutExports(in *Input, live []*corev1.Pod) []*corev1.Pod {
	x := newIndex(in)
	makerOf := map[types.UID]*Object{}
	for _, pod := range in.Pods {
		if maker := x.maker(x.owners(pod)); maker != nil && pod.UID != "" {
			makerOf[pod.UID] = maker
		}
	}

	exported := map[*Object]bool{}
	for _, pod := range live {
		if maker := makerOf[pod.UID]; maker != nil {
			exported[maker] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(in.Pods), func(pod *corev1.Pod) bool { return exported[makerOf[pod.UID]] })
}
