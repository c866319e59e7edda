package allocator_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/dynamic-resource-allocation/cel"
	"k8s.io/dynamic-resource-allocation/structured"

	"apportion.dev/apportion/pkg/plan/allocator"
)

type oneClass struct{ *resourceapi.DeviceClass }

func (c oneClass) List() ([]*resourceapi.DeviceClass, error) {
	return []*resourceapi.DeviceClass{c.DeviceClass}, nil
}
func (c oneClass) Get(string) (*resourceapi.DeviceClass, error) { return c.DeviceClass, nil }

// withLists returns a few devices whose attribute is missing, a number or a list, and a claim with
// constraints on it.
func withLists(r *rand.Rand, node string) (*resourceapi.ResourceSlice, *resourceapi.ResourceClaim) {
	const attribute = "example.com/numa"
	slice := &resourceapi.ResourceSlice{Spec: resourceapi.ResourceSliceSpec{Driver: "example.com", NodeName: &node, Pool: resourceapi.ResourcePool{Name: node, ResourceSliceCount: 1}}}
	for i := range 3 + r.IntN(5) {
		attributes := map[resourceapi.QualifiedName]resourceapi.DeviceAttribute{"side": {IntValue: new(int64(i % 2))}}
		var values []int64
		for _, value := range r.Perm(4)[:1+r.IntN(3)] {
			values = append(values, int64(value))
		}
		if kind := r.IntN(8); kind < 3 {
			attributes[attribute] = resourceapi.DeviceAttribute{IntValue: &values[0]}
		} else if kind < 7 {
			attributes[attribute] = resourceapi.DeviceAttribute{IntValues: values}
		}
		slice.Spec.Devices = append(slice.Spec.Devices, resourceapi.Device{Name: fmt.Sprint("d", i), Attributes: attributes})
	}
	claim := &resourceapi.ResourceClaim{Name: "c"}
	devices := &claim.Spec.Devices
	for i := range 1 + r.IntN(3) {
		devices.Requests = append(devices.Requests, resourceapi.DeviceRequest{Name: fmt.Sprint("r", i), Exactly: &resourceapi.ExactDeviceRequest{
			DeviceClassName: "any", AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: int64(1 + r.IntN(2)),
			Selectors: []resourceapi.DeviceSelector{{CEL: &resourceapi.CELDeviceSelector{Expression: fmt.Sprint(`device.attributes["example.com"].side != `, r.IntN(3))}}},
		}})
	}
	for range 1 + r.IntN(2) {
		c := resourceapi.DeviceConstraint{MatchAttribute: new(resourceapi.FullyQualifiedName(attribute))}
		if r.IntN(3) == 0 {
			c.MatchAttribute, c.DistinctAttribute = nil, c.MatchAttribute
		}
		for _, i := range r.Perm(len(devices.Requests))[:r.IntN(len(devices.Requests))] {
			c.Requests = append(c.Requests, devices.Requests[i].Name)
		}
		devices.Constraints = append(devices.Constraints, c)
	}
	return slice, claim
}

func TestConstraintsOnListsGiveWhatKubeSchedulerGives(t *testing.T) {
	node, class := &corev1.Node{Name: "a"}, &resourceapi.DeviceClass{Name: "any"}
	selectors, cache, allocated := cel.NewCache(10, cel.Features{EnableConsumableCapacity: true, EnableListTypeAttributes: true}), allocator.NewCache(), 0
	for seed := range uint64(1500) {
		slice, claim := withLists(rand.New(rand.NewPCG(seed, 0)), node.Name)
		published, claims := []*resourceapi.ResourceSlice{slice}, []*resourceapi.ResourceClaim{claim}
		theirs, err := structured.NewAllocator(t.Context(), structured.Features{ConsumableCapacity: true, ListTypeAttributes: true}, structured.AllocatedState{}, oneClass{class}, published, selectors)
		if err != nil {
			t.Fatal(err)
		}
		results, err := theirs.Allocate(t.Context(), node, claims)
		if err != nil {
			t.Fatal(err)
		}
		var want []string
		for _, result := range results {
			allocated++
			for _, d := range result.Devices.Results {
				want = append(want, d.Request+"="+d.Device)
			}
		}
		for _, rules := range []allocator.Rules{allocator.Rules137, allocator.Rules138} {
			ours, err := allocator.New(allocator.Options{Slices: published, Classes: []*resourceapi.DeviceClass{class}, Rules: rules, Cache: cache})
			if err != nil {
				t.Fatal(err)
			}
			result, err := ours.Allocate(t.Context(), allocator.Target{ID: node.Name, Node: node}, claims)
			if err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, survivor := range result.Survivors {
				for _, d := range survivor.Placements[0].Claims[0].Devices {
					got = append(got, d.Request+"="+d.Device.Device.String())
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("seed %d: %v, and kube-scheduler gives %v", seed, got, want)
			}
		}
	}
	if allocated < 300 || allocated > 1200 {
		t.Errorf("%d of 1500 claims are allocated, so one of the outcomes is hardly tested", allocated)
	}
}
