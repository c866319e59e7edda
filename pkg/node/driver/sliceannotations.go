package driver

import (
	"maps"
	"sync"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/gpu/devicemodel"
)

// sliceAnnotations adds [devicemodel.AnnotationPartitions] to slices on their way to the API server, as
// the helper knows only their specs. It finds the value by the checksum in the spec.
type sliceAnnotations struct {
	mu sync.Mutex
	// byChecksum keeps earlier values too, which the helper may still be writing. A node has few.
	byChecksum map[int64]map[string]string
}

func checksumOf(sets []resourceapi.CounterSet) (sum int64, found bool) {
	if len(sets) == 0 {
		return 0, false
	}
	counter, found := sets[0].Counters[devicemodel.CounterChecksum]
	return counter.Value.Value(), found
}

// note must be called before the helper gets the slices.
func (a *sliceAnnotations) note(published []devicemodel.Slice) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byChecksum == nil {
		a.byChecksum = map[int64]map[string]string{}
	}
	for _, slice := range published {
		if sum, found := checksumOf(slice.SharedCounters); found {
			a.byChecksum[sum] = slice.Annotations
		}
	}
}

// onto returns the slice with the annotation that goes with its spec, and with those of others.
func (a *sliceAnnotations) onto(slice *resourceapi.ResourceSlice) *resourceapi.ResourceSlice {
	a.mu.Lock()
	defer a.mu.Unlock()
	annotations := map[string]string{}
	maps.Copy(annotations, slice.Annotations)
	delete(annotations, devicemodel.AnnotationPartitions)
	if sum, found := checksumOf(slice.Spec.SharedCounters); found {
		maps.Copy(annotations, a.byChecksum[sum])
	}
	if maps.Equal(annotations, slice.Annotations) {
		return slice
	}
	annotated := *slice
	annotated.Annotations = annotations
	return &annotated
}
