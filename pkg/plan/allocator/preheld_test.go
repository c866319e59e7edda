package allocator_test

import (
	"slices"
	"testing"

	resourceapi "k8s.io/api/resource/v1"

	"apportion.dev/apportion/pkg/plan/allocator"
)

// Instance types that differ only in what is held do not share an answer.
func TestHeldDevicesOfTemplatesAreNotGivenOut(t *testing.T) {
	holding := func(name string, held ...allocator.HeldDevice) *allocator.InstanceType {
		devices := []resourceapi.Device{{Name: "first"}, {Name: "second"}}
		return &allocator.InstanceType{Name: name, Templates: []allocator.Template{{Driver: "example.com", Slices: []allocator.TemplateSlice{{Devices: devices}}, Held: held}}}
	}
	first, second := allocator.HeldDevice{Name: "first"}, allocator.HeldDevice{Name: "second"}
	a, err := allocator.New(allocator.Options{Classes: []*resourceapi.DeviceClass{{Name: "any"}}})
	if err != nil {
		t.Fatal(err)
	}
	wanted := &resourceapi.ResourceClaim{Name: "c"}
	wanted.Spec.Devices.Requests = []resourceapi.DeviceRequest{
		{Name: "r", Exactly: &resourceapi.ExactDeviceRequest{DeviceClassName: "any", AllocationMode: resourceapi.DeviceAllocationModeExactCount, Count: 1}},
	}
	on := allocator.Target{ID: "new", InstanceTypes: []*allocator.InstanceType{holding("none"), holding("one", first), holding("both", first, second)}}
	result, err := a.Allocate(t.Context(), on, []*resourceapi.ResourceClaim{wanted})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range result.Survivors {
		got = append(got, s.InstanceType+" "+s.Placements[0].Claims[0].Devices[0].Device.Device.String())
	}
	if want := []string{"none first", "one second"}; !slices.Equal(got, want) {
		t.Fatalf("%q, want %q", got, want)
	}
	if err := a.Commit(result); err != nil {
		t.Fatal(err)
	}
	if unused := a.Unused("new", "one"); len(unused) > 0 {
		t.Errorf("unused: %v", unused)
	}
}
