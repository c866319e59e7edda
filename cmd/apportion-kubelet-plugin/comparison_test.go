package main

import (
	"strconv"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/resourceslice"
)

// The test is here because the result depends on the order in which this program's packages are
// initialized. It must not import fastequal itself.
func TestTheDRALibraryUsesTheTypedComparisons(t *testing.T) {
	const entries = 100
	device := resourceapi.Device{
		Attributes:       map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{},
		Capacity:         map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{},
		ConsumesCounters: []resourceapi.DeviceCounterConsumption{{Counters: map[string]resourceapi.Counter{}}},
	}
	for i := range entries {
		name := strconv.Itoa(i)
		device.Attributes[resourceapi.QualifiedName(name)] = resourceapi.DeviceAttribute{}
		device.Capacity[resourceapi.QualifiedName(name)] = resourceapi.DeviceCapacity{}
		device.ConsumesCounters[0].Counters[name] = resourceapi.Counter{}
	}
	a := []resourceapi.Device{device}
	b := []resourceapi.Device{*device.DeepCopy()}

	// Reflection allocates for each entry of a map.
	allocations := testing.AllocsPerRun(10, func() {
		if !resourceslice.DevicesDeepEqual(a, b) {
			t.Error("a device differs from its copy")
		}
	})
	if allocations >= entries {
		t.Errorf("a comparison allocates %v times, so the plugin is slower: pkg/util/fastequal must be initialized before the DRA library", allocations)
	}
}
