package typefile

import (
	"cmp"
	"maps"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"apportion.dev/apportion/pkg/plan/catalog"
	"apportion.dev/apportion/pkg/plan/simulate"
)

// noCloud stands for the cloud of a file that names none.
const noCloud = "own"

// completed adds what the catalog knows of a machine to a file's description of its GPUs.
func completed(t catalog.InstanceType) catalog.InstanceType {
	known, err := catalog.Lookup(t.Name)
	if err != nil || t.Cloud != noCloud && t.Cloud != known.Cloud {
		return t // It is not that machine.
	}
	t.Cloud, t.CPUs, t.MemoryMiB, t.MaxPods = known.Cloud, cmp.Or(t.CPUs, known.CPUs), cmp.Or(t.MemoryMiB, known.MemoryMiB), cmp.Or(t.MaxPods, known.MaxPods)
	t.EFA = cmp.Or(t.EFA, known.EFA)
	return t
}

// resources returns what pods get of a node, and what it counts against the limits of a pool. What
// a file states replaces the catalog's estimate, resource by resource.
func resources(t catalog.InstanceType, stated corev1.ResourceList) (allocatable, capacity corev1.ResourceList) {
	allocatable, capacity = corev1.ResourceList{}, catalog.Capacity(t)
	maps.Copy(allocatable, catalog.Allocatable(t))
	maps.Copy(allocatable, stated)
	capacity[simulate.ResourceNodes], capacity[simulate.ResourceGPUs] = resource.MustParse("1"), *resource.NewQuantity(int64(t.GPUs), resource.DecimalSI)
	maps.Copy(capacity, stated)
	return allocatable, capacity
}
