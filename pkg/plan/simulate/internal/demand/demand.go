// Package demand estimates the minimum fraction of a node that a pod takes, without a search.
package demand

import (
	"maps"

	corev1 "k8s.io/api/core/v1"

	"apportion.dev/apportion/pkg/gpu/deviceset"
)

// Demand is the minimum fraction of a node that something takes, by dimension: 1 is all that one
// node has. The demands on one node add up to at most 1 in every dimension.
//
// A dimension is a resource ("cpu"), a kind of counter ("memory-slice of DRIVER", where counters
// that differ only in their number count together), or the number of devices ("devices of DRIVER"),
// where a partition counts as its average fraction of the counters.
type Demand map[string]float64

// Add adds other to d, multiplied by times.
func (d Demand) Add(other Demand, times float64) {
	for dimension, part := range other {
		d[dimension] += part * times
	}
}

// Min keeps the minimum of both demands in each dimension; nil means that no demand is known.
func Min(a, b Demand) Demand {
	if a == nil {
		return maps.Clone(b)
	}
	for dimension := range a {
		if a[dimension] = min(a[dimension], b[dimension]); a[dimension] == 0 {
			delete(a, dimension)
		}
	}
	return a
}

// OfResources is the demand of requests on a node with these allocatable resources.
func OfResources(requests, allocatable corev1.ResourceList) Demand {
	d := Demand{}
	for name, request := range requests {
		if total := allocatable[name]; !total.IsZero() && !request.IsZero() {
			d[string(name)] = deviceset.Ratio(request, total)
		}
	}
	return d
}
