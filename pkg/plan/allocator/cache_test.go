package allocator

import (
	"reflect"
	"testing"

	resourceapi "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestInstanceTypesThatTwoLoopsDidNotAskForAreForgotten(t *testing.T) {
	c := NewCache()
	asked, other := &InstanceType{Name: "asked"}, &InstanceType{Name: "other"}
	first, _ := c.instanceTypes([]*InstanceType{asked, other})
	for range 3 {
		c.next()
		again, _ := c.instanceTypes([]*InstanceType{asked})
		if again[0] != first[0] {
			t.Error("what every loop asks for was made anew")
		}
	}
	if n := len(c.types.current) + len(c.types.previous); n != 2 { // "asked", in both
		t.Errorf("%d entries", n)
	}
	if n := len(c.sets.current) + len(c.sets.previous); n != 0 {
		t.Errorf("%d sets of templates", n)
	}
}

func TestTemplatesThatAreMadeAnewAreFoundByContent(t *testing.T) {
	c := NewCache()
	look := func(device string) *templateSet {
		c.next()
		return c.templateSet([]Template{{Driver: "d", Slices: []TemplateSlice{{Devices: []resourceapi.Device{{Name: device}}}}}})
	}
	if first := look("a"); look("a") != first || look("b") == first {
		t.Error("equal templates were compiled again, or others were not")
	}
}

// The map's explanations and searches read the same templates at once.
func TestReadingTemplatesDoesNotWriteToThem(t *testing.T) {
	policy := &resourceapi.CapacityRequestPolicy{Default: resource.NewQuantity(1<<30, resource.BinarySI)}
	before := policy.DeepCopy()
	device := resourceapi.Device{Name: "a", Capacity: map[resourceapi.QualifiedName]resourceapi.DeviceCapacity{"memory": {RequestPolicy: policy}}}

	NewCache().templateSet([]Template{{Driver: "d", Slices: []TemplateSlice{{Devices: []resourceapi.Device{device}}}}})
	if !reflect.DeepEqual(policy, before) {
		t.Errorf("the default is %#v, and was %#v", policy.Default, before.Default)
	}
}
