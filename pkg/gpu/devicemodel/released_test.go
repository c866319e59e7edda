package devicemodel

import (
	"encoding/json"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/testing/samples"
)

// The sample is two H100 under a driver that can hang with partitions. The first slice has their counters.
func TestReleasedSlicesKeepTheirTurnsAndWithheldPartitions(t *testing.T) {
	sample := samples.Read(t, "7d9ce34c/slices.json")
	var published []*resourceapi.ResourceSlice
	if err := json.Unmarshal(sample, &published); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, published)

	counters := published[0]
	stated, _ := statedOffers(Slice{SharedCounters: counters.Spec.SharedCounters, Annotations: counters.Annotations})
	samples.Whole(t, []byte(counters.Annotations[AnnotationPartitions]), stated)
	if !WithholdsPartitions(counters) {
		t.Error("the node does not count as one that withholds partitions")
	}

	for _, gpu := range published[1].Spec.Devices {
		if turns := gpu.Capacity[CapacityTurn].Value; turns.Value() != allTurns {
			t.Errorf("%s has %d turns, want %d", gpu.Name, turns.Value(), allTurns)
		}
	}
}

// One of the sample's two T4 has a taint, and its node has woken kube-scheduler.
func TestReleasedSlicesOfAWokenSchedulerLoadWhole(t *testing.T) {
	sample := samples.Read(t, "fe353940/slices.json")
	var published []*resourceapi.ResourceSlice
	if err := json.Unmarshal(sample, &published); err != nil {
		t.Fatal(err)
	}
	samples.Whole(t, sample, published)
}
