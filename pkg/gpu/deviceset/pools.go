package deviceset

import (
	"cmp"
	"slices"

	resourceapi "k8s.io/api/resource/v1"
)

// Pools groups slices by pool. It keeps the newest generation of each, in the order of their names, in
// which kube-scheduler tries them.
func Pools(published []*resourceapi.ResourceSlice) (pools [][]*resourceapi.ResourceSlice) {
	type name struct{ driver, pool string }
	index := map[name]int{}
	for _, slice := range published {
		key := name{slice.Spec.Driver, slice.Spec.Pool.Name}
		switch i, seen := index[key]; {
		case !seen:
			index[key] = len(pools)
			pools = append(pools, []*resourceapi.ResourceSlice{slice})
		case slice.Spec.Pool.Generation > pools[i][0].Spec.Pool.Generation:
			pools[i] = []*resourceapi.ResourceSlice{slice}
		case slice.Spec.Pool.Generation == pools[i][0].Spec.Pool.Generation:
			pools[i] = append(pools[i], slice)
		}
	}
	for _, pool := range pools {
		slices.SortStableFunc(pool, func(a, b *resourceapi.ResourceSlice) int { return cmp.Compare(a.Name, b.Name) })
	}
	return pools
}

// Newest is what slices publish, in the newest generation of each pool.
func Newest(published []*resourceapi.ResourceSlice) (all []Slice) {
	for _, slice := range slices.Concat(Pools(published)...) {
		all = append(all, Slice{slice.Spec.Driver, slice.Spec.Pool.Name, slice.Spec.Devices, slice.Spec.SharedCounters})
	}
	return all
}
