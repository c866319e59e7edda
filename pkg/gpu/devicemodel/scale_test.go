package devicemodel

import (
	"strings"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestThePartOfADeviceThatAShareIs(t *testing.T) {
	// Capacities, each with its default after a slash.
	const (
		plain  = "memory=40Gi/40Gi shares=8/1 computePercent=100/0"
		sliced = "memory=40Gi/0 shares=4/1 computePercent=100/0"
		thirds = "memory=40Gi/13653Mi shares=3/1 computePercent=100/33"
	)
	for _, test := range []struct {
		name, capacities, consumed string
		replicas                   int
		want                       float64
	}{
		{"a share counts by its memory", plain, "memory=10Gi shares=1 computePercent=90", 0, 0.25},
		{"one share of few", plain, "memory=2Gi shares=1", 0, 0.05},
		{"more of the shares than of the memory", plain, "memory=2Gi shares=4", 0, 0.5},
		{"more of the memory than of the shares", plain, "memory=30Gi shares=2", 0, 0.75},
		{"a whole GPU", plain, "memory=40Gi shares=1", 0, 1},
		{"a replica of a device that has none any more", plain, "memory=0 shares=1", 0, 0},
		{"capacities without policies", "memory=40Gi shares=4", "memory=4Gi shares=1", 0, 0.1},
		{"a time-sliced replica", sliced, "memory=0 shares=1", 4, 0.25},
		{"its memory keeps no replica out", sliced, "memory=40Gi shares=1 computePercent=100", 4, 0.25},
		{"all replicas", sliced, "memory=0 shares=4", 4, 1},
		{"more than there are now", sliced, "memory=0 shares=8", 4, 1},
		{"an MPS replica, rounded down", thirds, "memory=13653Mi shares=1 computePercent=33", 3, 1.0 / 3},
		{"the memory of MPS replicas", thirds, "memory=30Gi shares=1 computePercent=33", 3, 0.75},
		{"the compute of MPS replicas", thirds, "memory=1Gi shares=1 computePercent=50", 3, 0.5},
		{"by count", "shares=5/1", "shares=1", 5, 0.2},
		{"names with the driver's domain", "d.example/memory=40Gi/0 d.example/shares=4/1", "shares=1", 4, 0.25},
		{"nothing is known", "", "shares=1", 0, 0},
	} {
		device := resourceapi.Device{AllowMultipleAllocations: new(true), Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{}}
		for text := range strings.FieldsSeq(test.capacities) {
			name, amounts, _ := strings.Cut(text, "=")
			all, byDefault, hasDefault := strings.Cut(amounts, "/")
			capacity := resourceapi.DeviceCapacity{Value: resource.MustParse(all)}
			if hasDefault {
				capacity.RequestPolicy = &resourceapi.CapacityRequestPolicy{Default: new(resource.MustParse(byDefault))}
			}
			device.Capacity[resourceapi.QualifiedName(name)] = capacity
		}
		consumed := map[string]resource.Quantity{}
		for text := range strings.FieldsSeq(test.consumed) {
			name, amount, _ := strings.Cut(text, "=")
			consumed[name] = resource.MustParse(amount)
		}
		scale := ScaleOf(&device, "d.example")
		if got := scale.Part(func(capacity string) resource.Quantity { return consumed[capacity] }); got != test.want || scale.Replicas != test.replicas {
			t.Errorf("%s: it is %v of a device with %d replicas, want %v and %d", test.name, got, scale.Replicas, test.want, test.replicas)
		}
	}
}
